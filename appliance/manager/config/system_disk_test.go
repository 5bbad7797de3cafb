package config

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func TestSystemDiskIsNoCephDisk(t *testing.T) {
	const id = "/dev/disk/by-id/ata-A"
	o := newTown(t, map[string]*spec.Config{"c": {}})
	o.observe("c", func(h *api.Host) { h.Disk = id })
	o.update(func(tx *store.Tx) {
		store.Inventories().PutAs(tx, "c", &api.Inventory{Disks: []api.Disk{{Path: "/dev/sda", ID: id}}})
	})
	list := func(d spec.CephDisk) error {
		_, err := o.change(func(c *spec.SiteConfig) { c.Ceph = &spec.Ceph{Copies: 1, Disks: []spec.CephDisk{d}} })
		return err
	}
	for _, d := range []spec.CephDisk{{Host: "c", Path: id}, {Host: "c", Path: "/dev/sda"}, {Path: "/dev/sda"}} {
		if err := list(d); !strings.Contains(fmt.Sprint(err), "it is the system disk of host c") {
			t.Errorf("%+v: %v", d, err)
		}
	}
	if err := list(spec.CephDisk{Host: "c", Path: "/dev/sdb"}); err != nil {
		t.Fatal(err)
	}
	if err := o.Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	o.observe("c", func(h *api.Host) { h.Disk = "/dev/sdb" }) // as an earlier release accepted it
	if _, err := o.change(func(c *spec.SiteConfig) { c.NTP = servers("ntp.example") }); err != nil {
		t.Errorf("a stored entry blocks another change: %v", err)
	}
}
