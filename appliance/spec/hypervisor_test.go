package spec

import (
	"strings"
	"testing"
)

func TestValidateHypervisor(t *testing.T) {
	flavor := func(f cloudFlavor) func(*Config) {
		f.CPUs = 1
		f.Memory = 512
		return func(c *Config) { c.OpenStack.Flavors["x"] = f }
	}
	for _, test := range []struct {
		want   string // part of the error; empty: none
		change func(*Config)
	}{
		{"", func(*Config) {}},
		{"", func(c *Config) { c.OpenStack = nil }},
		{"", func(c *Config) { c.OpenStack.DedicatedCPUs = "3-7" }},
		{"", func(c *Config) {
			c.OpenStack.Physical["fast"] = "eth1"
			c.Devices = nil
		}},
		{"name of a device", flavor(cloudFlavor{Devices: map[string]int{"a:1,b": 1}})},
		{"at least one function", flavor(cloudFlavor{Devices: map[string]int{"gpu": 0}})},
		{"want 2Mi or 1Gi", flavor(cloudFlavor{HugePages: "large"})},
		{"not a multiple", flavor(cloudFlavor{HugePages: "1Gi"})},
		{"add it to openstack.physical", func(c *Config) { c.Devices[1].Physical = "other" }},
		{"four digits", func(c *Config) { c.Devices[0].PCI = "10000:01:00.0" }},
		{"set functions", func(c *Config) { c.Devices[1].Functions = 0 }},
		{"set openstack.sriov", func(c *Config) { c.OpenStack.SRIOV = false }},
		{"set openstack.dpdk", func(c *Config) {
			c.OpenStack.DPDK = nil
			c.OpenStack.Tunnel = nil
		}},
		{"needs driver: vfio", func(c *Config) { c.Devices[2].Driver = DriverKernel }},
		{"takes one function", func(c *Config) { c.Devices[2].Functions = 2 }},
		{"takes one function", func(c *Config) {
			c.Devices[0].For = ForSwitch
			c.Devices[0].Physical = "fast"
		}},
		{"reserve them in hugePages", func(c *Config) { c.HugePages[0].Count = 511 }},
		{"declare a flavor", func(c *Config) { c.OpenStack.Flavors = nil }},
		{"set openstack.tunnel", func(c *Config) { c.OpenStack.Tunnel = nil }},
		{"has no uplink", func(c *Config) { c.Devices = nil }},
		{"not a CPU number", func(c *Config) { c.OpenStack.DedicatedCPUs = "4\n5" }},
		{"no other use", func(c *Config) { c.OpenStack.DedicatedCPUs = "2-4" }},
		{"no other use", func(c *Config) { c.OpenStack.DPDK.CPUs = "0" }},
		{"no other use", func(c *Config) { c.CPU = CPUAllocation{} }},
		{"none remains", func(c *Config) {
			c.OpenStack.DPDK.CPUs = "2-7"
			c.OpenStack.DedicatedCPUs = ""
		}},
	} {
		c := &Config{Devices: Devices{
			{Name: "gpu", PCI: "0000:01:00.0", For: ForVMs},
			{Name: "ports", PCI: "0000:02:00.0", For: ForVMs, Functions: 4, Physical: "fast"},
			{Name: "uplink", PCI: "0000:03:00.0", For: ForSwitch, Physical: "fast"},
		}}
		c.CPU = CPUAllocation{Platform: "0-1", Machines: "2-7"}
		c.HugePages = []HugePages{{Size: "2Mi", Count: 512}}
		c.OpenStack = &OpenStack{
			Physical: map[string]string{"fast": ""}, Tunnel: &Tunnel{Physical: "fast", Address: "10.99.0.1/24"},
			SRIOV: true, DPDK: &DPDK{CPUs: "2"}, DedicatedCPUs: "4-7",
			Flavors: map[string]cloudFlavor{"big": {CPUs: 2, Memory: 2048, HugePages: "1Gi", Dedicated: true,
				Devices: map[string]int{"gpu": 1}}},
		}
		test.change(c)
		err := c.Validate()
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("got %v, want %q", err, test.want)
		}
	}
}
