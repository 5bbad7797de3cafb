package config

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func TestDevices(t *testing.T) {
	const nic, controller = "0000:01:00.0", "0000:02:00.0"
	o := newTown(t, map[string]*spec.Config{"c": {}, "new": {}})
	plug := func(id string) {
		o.update(func(tx *store.Tx) {
			store.Inventories().PutAs(tx, "c", &api.Inventory{
				PCI: []api.Device{
					{Address: nic, Vendor: "8086", Device: id, Driver: "igb", Group: "1", MaxFunctions: 7},
					{Address: controller, Vendor: "8086", Device: "0953", Driver: "nvme", Group: "2"},
				},
				NICs:  []api.NIC{{Name: "eth0", MAC: "52:54:00:00:00:77", Bus: nic}},
				Disks: []api.Disk{{Path: "/dev/nvme0n1", Controllers: []string{controller}}},
			})
		})
	}
	change := func(host, want string, edit func(*spec.Config)) {
		t.Helper()
		next := o.changed(host, edit)
		plan, err := o.Plan(t.Context(), host, next)
		if got := fmt.Sprint(plan, err); !strings.Contains(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
		if _, changeErr := o.Change(t.Context(), ann, host, next); (changeErr == nil) != (err == nil) {
			t.Fatalf("the plan returned %v, and the change %v", err, changeErr)
		}
	}
	fast := func(functions int) func(*spec.Config) {
		return func(c *spec.Config) {
			c.Devices = spec.Devices{{Name: "fast", PCI: nic, Functions: functions, For: spec.ForPods}}
		}
	}
	plug("10c9")
	change("new", "has not reported its hardware", fast(2))
	o.observe("c", func(h *api.Host) { h.BootMAC = "52:54:00:00:00:77" })
	change("c", "booted through this NIC", fast(2))
	o.observe("c", func(h *api.Host) { h.BootMAC = "" })
	change("c", "at most 7", fast(8))
	change("c", "id:8086:10c9", fast(2))
	change("c", "changes when the host is locked", fast(4))

	plug("1521")
	change("c", "set id to 8086:1521", fast(2))
	change("c", "<nil>", fast(4))
	change("c", "ntp", func(c *spec.Config) {
		c.Devices = nil
		c.NTP = servers("ntp.example")
	})
	if got := o.has("c").Devices; len(got) != 1 || got[0].ID != "8086:10c9" {
		t.Errorf("a file without the ID or the list left %v", got)
	}

	change("c", "returns to the host", func(c *spec.Config) {
		c.Devices = spec.Devices{{Name: "disk", PCI: controller, For: spec.ForPods}}
	})
	_, err := o.change(func(c *spec.SiteConfig) {
		c.Ceph = &spec.Ceph{Copies: 1, Disks: []spec.CephDisk{{Path: "/dev/nvme0n1", Host: "c"}}}
	})
	if !strings.Contains(fmt.Sprint(err), "is an OSD") {
		t.Errorf("an OSD on a device: %v", err)
	}
	if _, err := o.change(func(c *spec.SiteConfig) { c.DNS = servers("10.0.0.1") }); err != nil {
		t.Fatal(err)
	}
	change("c", "returns to the host", func(c *spec.Config) { c.Devices = spec.Devices{} })
	if got := o.has("c").Devices; got != nil {
		t.Errorf("an empty list left %v", got)
	}
}
