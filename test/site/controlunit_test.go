package site

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/control"
	"roost/appliance/linux"
	"roost/appliance/store"
	"roost/images/durable"
)

// unitOf is the control plane's program on an installed controller.
func unitOf(t *testing.T, m *machine, root string) *control.Unit {
	t.Helper()
	files, err := durable.Open(filepath.Join(root, linux.ControlDir), 0o600)
	if err == nil {
		err = files.Write(linux.BootstrapFile, nil) // as the installer does
	}
	if err != nil {
		t.Fatal(err)
	}
	u := control.NewUnit(root, slog.New(slog.DiscardHandler))
	u.Identity = m.identity
	u.Boot = &linux.Boot{RootHash: "new"}
	return u
}

// TestLostStoreIsNoNewSite loses the store of a controller in service. Its control plane does not open, so no host is
// told that it left the site, and no machine is offered to join anew.
func TestLostStoreIsNoNewSite(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	m := l.machine(0)
	l.found(t.Context(), m)
	for _, lost := range []string{"etcd", "."} {
		root := t.TempDir()
		u := unitOf(t, m, root)
		control, err := u.Open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		control.Close()
		control, err = u.Open(t.Context())
		if err != nil {
			t.Fatalf("a second start: %v", err)
		}
		control.Close()
		dir := filepath.Join(root, linux.ControlDir)
		if err := os.RemoveAll(filepath.Join(dir, lost)); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if _, err := u.Open(t.Context()); !errors.Is(err, store.ErrLost) ||
				!strings.Contains(err.Error(), "roost pxe serve --restore") {
				t.Errorf("without %s: %v", lost, err)
			}
		}
	}
}
