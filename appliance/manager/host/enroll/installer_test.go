package enroll

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/trust"
	"roost/images"
)

// TestFirstFiles: an installed system finds configuration, gates and identity, a controller also the mark to found its
// site; all of it is for root only, and host-id, which makes an identity, comes last.
func TestFirstFiles(t *testing.T) {
	key, err := trust.NewKey(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	release := &images.Release{Gates: []images.Gate{{Name: "units", Kind: "units"}}}
	for _, authority := range []string{"", "a chain"} {
		a := &api.Assignment{
			Schema: 1, Site: "lab", Host: "6c6f0000-0000-4000-8000-000000000001", Name: "w1", Authority: authority,
		}
		a.Config.Hostname = "w1"
		files, err := filesOf(key, a, release)
		if err != nil {
			t.Fatal(err)
		}
		content := map[string]string{}
		for _, f := range files {
			if !strings.HasPrefix(f.Path, "lib/roost/") || f.Mode != 0o600 {
				t.Errorf("%s has mode %o", f.Path, f.Mode)
			}
			content[f.Path] = string(f.Data)
		}
		if last := files[len(files)-1].Path; last != "lib/roost/identity/host-id" {
			t.Errorf("%s comes last", last)
		}
		var gates []images.Gate
		if err := json.Unmarshal([]byte(content["lib/roost/gates.json"]), &gates); err != nil ||
			!slices.EqualFunc(gates, release.Gates, func(a, b images.Gate) bool { return a.Name == b.Name }) {
			t.Errorf("gates: %v, %v", gates, err)
		}
		if !strings.Contains(content["lib/roost/config.json"], `"hostname": "w1"`) {
			t.Errorf("configuration: %s", content["lib/roost/config.json"])
		}
		if _, found := content["lib/roost/control/found"]; found != (authority != "") {
			t.Errorf("authority %q: found is there: %v", authority, found)
		}
	}
}
