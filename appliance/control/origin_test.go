package control

import (
	"bytes"
	"slices"
	"testing"

	"roost/appliance/backup"
)

// TestOriginAmongHosts lets a restore replace the controller that has made a backup, whichever has written the kit.
func TestOriginAmongHosts(t *testing.T) {
	r := newRestoreRig(t)
	r.addWorkers("a-worker")
	r.addController(r.controller("another", true))
	content := r.backUp()
	b, err := backup.Open(bytes.NewReader(content), int64(len(content)), r.root.Root())
	r.check(err)
	key, err := b.Unlock(r.rootKey)
	r.check(err)
	o, err := b.ReadOrigin(key)
	r.check(err)
	if o.Hosts != 3 || o.Config == nil || o.Config.Hostname != "first" || b.Host != "first" {
		t.Errorf("the backup of %s describes %+v", b.Host, o)
	}
	if i := slices.Index(b.Controllers, o.URL); b.Controllers[max(i, 0)] != r.config.Registry {
		t.Errorf("it has the URL %q of %v, want %s", o.URL, b.Controllers, r.config.Registry)
	}
	if _, err := b.SoleHost(key); err == nil {
		t.Error("it passes for the backup of a site with one host")
	}
}
