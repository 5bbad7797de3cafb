package control

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"path/filepath"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet"
	"roost/appliance/linux"
	"roost/appliance/manager/host/encryption"
	"roost/appliance/server"
	"roost/appliance/setup"
	"roost/images/durable"
)

// diskEncryptionModule creates the manager of the hosts' recovery keys.
func (c *core) diskEncryptionModule() module {
	m := &encryption.Manager{Store: c.store, Dial: dialSealed}
	return module{
		routes: server.EncryptionRoutes(m, c.host, c.enroll),
		loops:  []loop{{name: "disk encryption", reconcile: m.Ensure, every: 15 * time.Second}},
	}
}

func dialSealed(ctx context.Context, address, identity string) (encryption.Sealed, error) {
	return setup.DialIdentity(ctx, address, identity)
}

// charterFile has the charter of the site's fleet, also while uplinkFile is absent. A sealed controller finds its hub
// with it.
const charterFile = "charter.json"

const charterDir = "recovery"

// storeCharter writes charterFile. r is nil without a fleet.
func (c *Control) storeCharter(r *fleet.Record) error {
	text, err := json.Marshal(cmp.Or(r, &fleet.Record{}).Documents.Charter)
	path := filepath.Join(c.config.Dir, charterDir)
	if have, _ := linux.ReadOnly(path).Read(charterFile); err != nil || bytes.Equal(have, text) {
		return err
	}
	dir, err := durable.Open(path, 0o600)
	if err != nil {
		return err
	}
	return dir.Write(charterFile, text)
}

// Charter returns the charter that the control plane below root has stored, which is nil without a fleet. found is
// false before its first start.
func Charter(root string) (charter *api.SignedDocument, found bool) {
	dir := linux.ReadOnly(filepath.Join("/", root, linux.ControlDir, charterDir))
	found, err := durable.ReadJSON(dir.Read, charterFile, &charter)
	return charter, found && err == nil
}
