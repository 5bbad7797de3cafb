package api

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/spec"
)

func TestCheckDevice(t *testing.T) {
	const nic, port, disk, usb = "0000:01:00.0", "0000:01:00.1", "0000:02:00.0", "0000:03:00.0"
	const mac = "52:54:00:00:00:01"
	type setup struct {
		*Inventory
		*spec.Config
		d *spec.Device
	}
	sameGroup := func(s setup, owner, other spec.Owner) {
		s.PCI[1].Group = "1"
		s.d.For = owner
		s.Devices = spec.Devices{{Name: "other", PCI: port, For: other}}
	}
	for _, test := range []struct {
		want   string
		change func(setup)
	}{
		{"<nil>", func(setup) {}},
		{"<nil>", func(s setup) { s.d.Functions = 7 }},
		{"at most 7", func(s setup) { s.d.Functions = 8 }},
		{"no SR-IOV", func(s setup) {
			s.d.PCI = port
			s.d.Functions = 1
		}},
		{"watchdog", func(s setup) { s.PCI[0].Driver = "i6300ESB timer" }},
		{"no device", func(s setup) { s.d.PCI = "0000:09:00.0" }},
		{"set id to 8086:10c9", func(s setup) { s.d.ID = "8086:1521" }},
		{"needs an IOMMU", func(s setup) { s.PCI[0].Group = "" }},
		{"<nil>", func(s setup) {
			s.PCI[0].Group = ""
			s.d.Driver = spec.DriverKernel
		}},
		{"no driver", func(s setup) {
			s.PCI[0].Driver = ""
			s.d.Driver = spec.DriverKernel
		}},
		{"is a virtual function", func(s setup) { s.PCI[0].Parent = port }},

		{"system disk", func(s setup) {
			s.d.PCI = disk
			s.Disks[0].Path = "/dev/sda"
		}},
		{"has data (gpt)", func(s setup) {
			s.d.PCI = disk
			s.Disks[0].Content = "gpt"
		}},
		{"OSD", func(s setup) {
			s.d.PCI = disk
			s.Ceph = &spec.Ceph{Disks: []spec.CephDisk{{Path: "/dev/sdb"}}}
		}},
		{"<nil>", func(s setup) { s.d.PCI = disk }},

		{"host's address", func(s setup) {
			s.d.Functions = 2
			s.NICs[0].Addresses = []string{"10.0.0.2/24"}
		}},
		{"bond b0", func(s setup) { s.Inventory.Links = []Link{{Name: "b0", Kind: "bond", Lower: []string{"a"}}} }},
		{"configuration", func(s setup) {
			s.d.Functions = 2
			s.Interfaces = []spec.Interface{{MAC: mac, DHCP: true}}
		}},
		{"configuration", func(s setup) { s.Interfaces = []spec.Interface{{MAC: mac, MTU: 9000}} }},
		{"<nil>", func(s setup) {
			s.d.Functions = 2
			s.Interfaces = []spec.Interface{{MAC: mac, MTU: 9000}}
		}},
		{"uplink", func(s setup) { s.OpenStack = &spec.OpenStack{Physical: map[string]string{"outside": mac}} }},
		{"PTP", func(s setup) { s.PTP = &spec.PTP{Interface: "a"} }},
		{"host's address", func(s setup) {
			s.d.PCI = usb
			s.NICs[0].Bus = "2-1:1.0"
			s.NICs[0].Addresses = []string{"10.0.0.2/24"}
		}},

		{"which the host uses", func(s setup) { s.PCI[1].Group = "1" }},
		{"<nil>", func(s setup) {
			s.PCI[1].Group = "1"
			s.PCI[1].Driver = ""
		}},
		{"of device other", func(s setup) { sameGroup(s, spec.ForVMs, spec.ForPods) }},
		{"of device other", func(s setup) { sameGroup(s, spec.ForPods, spec.ForPods) }},
		{"<nil>", func(s setup) { sameGroup(s, spec.ForVMs, spec.ForVMs) }},
	} {
		s := setup{
			&Inventory{
				PCI: []Device{
					{Address: nic, Vendor: "8086", Device: "10c9", Driver: "igb", Group: "1", MaxFunctions: 7},
					{Address: port, Driver: "igb", Group: "2"},
					{Address: disk, Driver: "ahci", Group: "3"},
					{Address: usb, Class: "0c0330", Driver: "xhci_hcd", Group: "4"},
				},
				NICs:  []NIC{{Name: "a", MAC: mac, Bus: nic}},
				Disks: []Disk{{Path: "/dev/sdb", Controllers: []string{disk}}},
			},
			&spec.Config{}, &spec.Device{Name: "fast", PCI: nic, For: spec.ForPods},
		}
		test.change(s)
		s.Devices = append(s.Devices, *s.d)
		if err := s.CheckDevice(s.Config, *s.d, "/dev/sda"); !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%+v: got %v, want %s", *s.d, err, test.want)
		}
	}
}
