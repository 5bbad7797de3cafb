package daemon

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"roost/appliance/linux"
)

// TestRenamedNIC requires the inventory to follow udev without the delay of its cache.
func TestRenamedNIC(t *testing.T) {
	d := &daemon{root: t.TempDir(), boot: &linux.Boot{}}
	path := func(name string) string { return filepath.Join(d.root, "sys/class/net", name) }
	err := errors.Join(os.MkdirAll(path("eth0/device"), 0o755), os.WriteFile(path("eth0/type"), []byte("1"), 0o644))
	first, _ := d.inventory()
	if err = errors.Join(err, os.Mkdir(path("veth0"), 0o755)); err != nil {
		t.Fatal(err)
	}
	if got, _ := d.inventory(); got != first {
		t.Error("the hardware was read again for a virtual link")
	}
	if err := os.Rename(path("eth0"), path("eno1")); err != nil {
		t.Fatal(err)
	}
	if got, _ := d.inventory(); len(got.NICs) != 1 || got.NICs[0].Name != "eno1" {
		t.Errorf("got %+v", got.NICs)
	}
}
