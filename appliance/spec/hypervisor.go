package spec

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// SwitchMemory is the bytes of huge pages that Open vSwitch with DPDK takes on each NUMA node that has as much.
const SwitchMemory = 1 << 30

// HasPinnedFlavors reports whether a flavor has devices, huge pages or dedicated CPUs.
func (o *OpenStack) HasPinnedFlavors() bool {
	return o.hasFlavor(func(f cloudFlavor) bool { return len(f.Devices) > 0 || f.HugePages != "" || f.Dedicated })
}

// HasHugePages reports whether a flavor has huge pages.
func (o *OpenStack) HasHugePages() bool {
	return o.hasFlavor(func(f cloudFlavor) bool { return f.HugePages != "" })
}

func (o *OpenStack) hasFlavor(match func(cloudFlavor) bool) bool {
	for _, f := range o.Flavors {
		if match(f) {
			return true
		}
	}
	return false
}

// SwitchDPDK returns the DPDK settings of Open vSwitch; nil if there are none.
func (c *Components) SwitchDPDK() *DPDK { return cmp.Or(c.OpenStack, &OpenStack{}).DPDK }

// HasPorts reports whether a device provides SR-IOV ports.
func (list Devices) HasPorts() bool {
	return slices.ContainsFunc(list, func(d Device) bool { return d.For == ForVMs && d.Physical != "" })
}

// Uplink returns the device that connects the switch to a physical network; nil if there is none.
func (list Devices) Uplink(physical string) *Device {
	n := slices.IndexFunc(list, func(d Device) bool { return d.For == ForSwitch && d.Physical == physical })
	if n >= 0 {
		return &list[n]
	}
	return nil
}

// Without returns the CPUs that are in none of the other sets. All sets must be valid or empty.
func (c CPUs) Without(others ...CPUs) CPUs {
	list, _ := c.Numbers()
	var taken []int
	for _, other := range others {
		numbers, _ := other.Numbers()
		taken = append(taken, numbers...)
	}
	var rest []string
	for _, n := range list {
		if !slices.Contains(taken, n) {
			rest = append(rest, strconv.Itoa(n))
		}
	}
	if len(rest) == len(list) {
		return c
	}
	return CPUs(strings.Join(rest, ","))
}

func (f cloudFlavor) validate() error {
	if f.CPUs < 1 || f.Memory < 1 || f.Disk < 0 {
		return errors.New("want at least one CPU and one MiB of memory")
	}
	for name, n := range f.Devices {
		if name == "" || CheckName(name) != nil || n < 1 {
			return fmt.Errorf("want the name of a device and at least one function, not %q: %d", name, n)
		}
	}
	if f.HugePages == "" {
		return nil
	}
	size, err := (&HugePages{Size: f.HugePages}).Bytes()
	if err == nil && int64(f.Memory)%(size>>20) != 0 {
		err = fmt.Errorf("%d MiB of memory are not a multiple of its huge pages of %s", f.Memory, f.HugePages)
	}
	return err
}

// validateHypervisor checks OpenStack's settings against the host's valid devices and resources.
func (c *Config) validateHypervisor() error {
	if c.OpenStack == nil {
		return nil
	}
	for _, d := range c.Devices {
		if err := c.validateCloudDevice(d); err != nil {
			return fmt.Errorf("cannot use device %q (devices): %w", d.Name, err)
		}
	}
	if err := c.validateDPDK(); err != nil {
		return fmt.Errorf("cannot use DPDK (openstack.dpdk): %w", err)
	}
	return c.validateCloudCPUs()
}

func (c *Config) validateCloudDevice(d Device) error {
	_, declared := c.OpenStack.Physical[d.Physical]
	switch {
	case d.Physical != "" && !declared:
		return fmt.Errorf("there is no physical network %s; add it to openstack.physical", d.Physical)
	case d.For == ForVMs && strings.Index(d.PCI, ":") > 4:
		return errors.New("nova supports only PCI domains of four digits")
	case d.For == ForVMs && d.Physical != "" && d.Functions == 0:
		return errors.New("SR-IOV ports are virtual functions; set functions")
	case d.For == ForVMs && d.Physical != "" && !c.OpenStack.SRIOV:
		return errors.New("SR-IOV ports are disabled; set openstack.sriov in the site configuration")
	case d.For != ForSwitch:
		return nil
	case c.OpenStack.DPDK == nil:
		return errors.New("the switch does not use DPDK; set openstack.dpdk")
	case !d.VFIO():
		return errors.New("the switch needs driver: vfio")
	case d.Functions > 1 || c.Devices.Uplink(d.Physical).Name != d.Name:
		return fmt.Errorf("the switch takes one function for physical network %s; remove the others", d.Physical)
	}
	return nil
}

func (c *Config) validateDPDK() error {
	o := c.OpenStack
	enough := func(h HugePages) bool {
		size, _ := h.Bytes() // already validated
		return size*int64(h.Count) >= SwitchMemory
	}
	switch {
	case o.DPDK == nil:
		return nil
	case !slices.ContainsFunc(c.HugePages, enough):
		return errors.New("the switch takes 1 GiB of huge pages on each NUMA node; reserve them in hugePages")
	case !o.HasHugePages():
		return errors.New("its VMs need huge pages; declare a flavor with hugePages in the site configuration")
	case o.Tunnel == nil:
		return errors.New("its tunnels need an address on a physical network; set openstack.tunnel")
	case o.Physical[o.Tunnel.Physical] == "" && c.Devices.Uplink(o.Tunnel.Physical) == nil:
		return fmt.Errorf("physical network %s of its tunnels has no uplink; add a device for the switch",
			o.Tunnel.Physical)
	}
	return nil
}

// validateCloudCPUs checks how the CPUs of VMs are divided.
func (c *Config) validateCloudCPUs() error {
	const field = "processors.machines" // frozen: JSON name
	polling := cmp.Or(c.OpenStack.DPDK, &DPDK{}).CPUs
	free := c.CPU.Machines
	for _, set := range []struct {
		field string
		cpus  CPUs
	}{{"dpdk.cpus", polling}, {"dedicatedCPUs", c.OpenStack.DedicatedCPUs}} {
		if set.cpus == "" {
			continue
		}
		if _, err := set.cpus.Numbers(); err != nil {
			return fmt.Errorf("%w (openstack.%s)", err, set.field)
		}
		if set.cpus.Without(free) != "" {
			return fmt.Errorf("cannot use CPUs %q (openstack.%s): want CPUs of %s that have no other use",
				set.cpus, set.field, field)
		}
		free = free.Without(set.cpus)
	}
	if polling != "" && c.CPU.Machines.Without(polling) == "" {
		return fmt.Errorf("cannot use CPUs %q (openstack.dpdk.cpus): none remains for VMs; extend %s",
			polling, field)
	}
	return nil
}
