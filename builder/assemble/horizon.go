package assemble

import (
	"encoding/json"
	"fmt"

	"roost/builder/tree"
)

// horizonManifest lists the compressed assets of OpenStack's dashboard. A maintainer script generates it with
// django-compressor, whose threads add the keys in no fixed order.
const horizonManifest = "/var/lib/openstack-dashboard/static/dashboard/manifest.json"

// sortHorizonManifest sorts the keys of horizonManifest, if the tree has it, so that the image is reproducible.
func (a *assembly) sortHorizonManifest(d *tree.Draft) error {
	text, err := a.text(d, horizonManifest)
	if err != nil || len(text) == 0 {
		return err
	}
	var assets map[string]json.RawMessage
	if err := json.Unmarshal(text, &assets); err != nil {
		return fmt.Errorf("cannot parse %s: %w", horizonManifest, err)
	}
	text, err = json.Marshal(assets)
	if err != nil {
		return err
	}
	e, _ := d.Lookup(horizonManifest)
	e.Blob, err = a.Store.PutBytes(text)
	if err != nil {
		return err
	}
	e.Size = int64(len(text))
	return d.Put(e)
}
