package spec

import (
	"strings"
	"testing"
)

func TestDevicesValidate(t *testing.T) {
	const nic, gpu = "0000:03:00.0", "0000:00:02.0"
	good := Config{Devices: Devices{
		{Name: "fast", PCI: nic, ID: "8086:10c9", Functions: 4, Driver: DriverVFIO, For: ForPods},
		{Name: "wan", PCI: "0000:03:00.1", Functions: 4, For: ForVMs, Physical: "outside"},
		{Name: "uplink", PCI: "10000:e1:1f.7", For: ForSwitch, Physical: "outside"},
		{Name: "gpu", PCI: gpu, Driver: DriverKernel, For: ForPods, Shares: 4},
	}}
	if err := good.Validate(); err != nil {
		t.Error(err)
	}
	for want, list := range map[string]Devices{
		"want a name":          {{Name: "a/b", PCI: nic, For: ForPods}},
		"want a PCI address":   {{Name: "a", PCI: "../" + nic, For: ForPods}},
		"want an ID":           {{Name: "a", PCI: nic, ID: "8086", For: ForPods}},
		"want for":             {{Name: "a", PCI: nic, For: "me"}},
		"has no owner":         {{Name: "a", PCI: nic}},
		"0000:82:00.0":         {{Name: "a", PCI: "82:00.0", For: ForPods}},
		"want driver":          {{Name: "a", PCI: nic, For: ForPods, Driver: "igb_uio"}},
		"1024 functions":       {{Name: "a", PCI: nic, For: ForPods, Functions: -1}},
		"256 shares":           {{Name: "a", PCI: gpu, For: ForPods, Driver: DriverKernel, Shares: 257}},
		"remove shares":        {{Name: "a", PCI: nic, For: ForPods, Shares: 2}},
		"VMs need":             {{Name: "a", PCI: nic, For: ForVMs, Driver: DriverKernel}},
		"remove physical":      {{Name: "a", PCI: nic, For: ForPods, Physical: "outside"}},
		"set physical":         {{Name: "a", PCI: nic, For: ForSwitch}},
		"want a physical":      {{Name: "a", PCI: nic, For: ForVMs, Physical: "a\nb"}},
		"rename one device":    {{Name: "a", PCI: nic, For: ForPods}, {Name: "a", PCI: gpu, For: ForPods}},
		"device has one owner": {{Name: "a", PCI: nic, For: ForPods}, {Name: "b", PCI: nic, For: ForVMs}},
	} {
		if err := (&Config{Devices: list}).Validate(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", list, err, want)
		}
	}
}
