package api

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// ID returns the vendor and device ID in the format of [spec.Device], such as 8086:10c9.
func (d *Device) ID() string { return d.Vendor + ":" + d.Device }

// Function returns the PCI function at an address; nil if there is none.
func (i *Inventory) Function(address string) *Device {
	if n := slices.IndexFunc(i.PCI, func(d Device) bool { return d.Address == address }); n >= 0 {
		return &i.PCI[n]
	}
	return nil
}

// Functions returns the PCI functions that a configured device yields: the virtual functions that exist, in the order
// of their numbers, or the function itself. It returns none if the card is missing or another one.
func (i *Inventory) Functions(d spec.Device) []Device {
	switch {
	case i.CheckCard(d) != nil:
		return nil
	case d.Functions == 0:
		return []Device{*i.Function(d.PCI)}
	}
	return slices.DeleteFunc(slices.Clone(i.PCI), func(f Device) bool { return f.Parent != d.PCI })
}

// CheckCard returns an error if the card of a configured device is missing, or is not the recorded one.
func (i *Inventory) CheckCard(d spec.Device) error {
	switch card := i.Function(d.PCI); {
	case card == nil:
		return errors.New("the host has no device at this address")
	case d.ID != "" && d.ID != card.ID():
		return fmt.Errorf("the card is %s instead of %s; to use it, set id to %[1]s", card.ID(), d.ID)
	}
	return nil
}

// CheckDevice returns an error if the hardware cannot provide a device of a valid configuration, or if the host itself
// needs it. The site calls it before it stores an entry, and the host before it touches the card.
func (i *Inventory) CheckDevice(c *spec.Config, d spec.Device, systemDisk string) error {
	if err := i.CheckCard(d); err != nil {
		return err
	}
	if err := i.CheckUnused(c, d, systemDisk); err != nil {
		return err
	}
	switch card := i.Function(d.PCI); {
	case card.Parent != "":
		return fmt.Errorf("it is a virtual function; use %s with functions", card.Parent)
	case d.Functions > 0 && card.MaxFunctions == 0:
		return errors.New("it has no SR-IOV; remove functions, or enable SR-IOV in the firmware")
	case d.Functions > card.MaxFunctions:
		return fmt.Errorf("it has at most %d virtual functions, not %d", card.MaxFunctions, d.Functions)
	case d.VFIO() && card.Group == "":
		return errors.New("vfio needs an IOMMU; enable VT-d or AMD-Vi in the firmware, " +
			"add iommu-passthrough to kernelAddons, and restart the host")
	case card.Driver == "" && (d.Functions > 0 || !d.VFIO()):
		return errors.New("the release has no driver for it; add a part such as gpu or qat to the recipe")
	}
	return i.CheckGroups(c.Devices, d)
}

// CheckUnused returns an error if the host itself needs a device, which must be in the inventory.
func (i *Inventory) CheckUnused(c *spec.Config, d spec.Device, systemDisk string) error {
	if slices.Contains([]string{"i6300ESB timer", "hpwdt", "pcwd_pci", "wdt_pci"}, i.Function(d.PCI).Driver) {
		return errors.New("it is the host's watchdog; choose another device")
	}
	return cmp.Or(i.checkDisks(c, d, systemDisk), i.checkNICs(c, d))
}

func (i *Inventory) checkDisks(c *spec.Config, d spec.Device, systemDisk string) error {
	for _, disk := range i.Disks {
		isOSD := func(osd spec.CephDisk) bool { return !osd.Gone && disk.HasName(osd.Path) }
		switch {
		case !slices.Contains(disk.Controllers, d.PCI):
		case systemDisk != "" && disk.HasName(systemDisk):
			return fmt.Errorf("it has the system disk, %s", disk.Path)
		case c.Ceph != nil && slices.ContainsFunc(c.Ceph.On(c.Hostname), isOSD):
			return fmt.Errorf("its disk %s is an OSD of Ceph", disk.Path)
		case disk.Content != "":
			return fmt.Errorf("its disk %s has data (%s); wipe or remove the disk", disk.Path, disk.Content)
		}
	}
	return nil
}

func (i *Inventory) checkNICs(c *spec.Config, d spec.Device) error {
	isUSB := strings.HasPrefix(i.Function(d.PCI).Class, "0c03")
	for _, nic := range i.NICs {
		if nic.Bus != d.PCI && !(isUSB && i.Function(nic.Bus) == nil) { // a NIC on USB may be on any controller
			continue
		}
		if use := cmp.Or(i.actualUse(nic), i.configuredUse(c, d, nic)); use != "" {
			return fmt.Errorf("its NIC %s %s; choose another, or first change the host's network", nic.Name, use)
		}
	}
	return nil
}

// actualUse describes how the host uses a NIC now; "" if it does not.
func (i *Inventory) actualUse(nic NIC) string {
	if len(nic.Addresses) > 0 {
		return "has the host's address " + nic.Addresses[0]
	}
	for _, l := range i.Links {
		if slices.Contains(l.Lower, nic.Name) {
			return "is part of " + l.Kind + " " + l.Name
		}
	}
	return ""
}

// configuredUse describes a use of a NIC that conflicts with a device; "" if there is none. With virtual functions, the
// host keeps the NIC, so it may set its MTU or use it as an uplink.
func (i *Inventory) configuredUse(c *spec.Config, d spec.Device, nic NIC) string {
	links := c.AllLinks()
	leaves := d.Functions == 0 && d.VFIO()
	for _, l := range links {
		carries := func(upper *spec.Link) bool { return slices.Contains(upper.Lower, l.Name) }
		selected := slices.ContainsFunc(i.Select(l.Match), func(other NIC) bool { return other.Name == nic.Name })
		if l.Kind == spec.KindEthernet && selected && (leaves || l.HasIP() || slices.ContainsFunc(links, carries)) {
			return "is in the host's network configuration"
		}
	}
	if leaves && c.PTP != nil && c.PTP.Interface == nic.Name {
		return "receives the time by PTP"
	}
	if leaves && c.OpenStack != nil && d.For != spec.ForSwitch {
		for _, uplink := range c.OpenStack.Physical {
			if uplink == nic.Name || strings.EqualFold(uplink, nic.MAC) {
				return "is the uplink of a physical network"
			}
		}
	}
	return ""
}

// CheckGroups returns an error if a function of a vfio device shares its IOMMU group with another owner. The IOMMU
// isolates only groups, so each pod counts as an owner, and so does the host if it has a driver for a function.
func (i *Inventory) CheckGroups(all spec.Devices, d spec.Device) error {
	owners := map[string]spec.Device{}
	for _, entry := range all {
		for _, f := range i.Functions(entry) {
			owners[f.Address] = entry
		}
	}
	for _, f := range i.Functions(d) {
		for _, other := range i.PCI {
			switch entry, given := owners[other.Address]; {
			case !d.VFIO() || other.Group != f.Group || other.Address == f.Address:
			case given && (entry.For != d.For || !entry.VFIO() || d.For == spec.ForPods):
				return fmt.Errorf("IOMMU group %s would have two owners: it also has %s of device %s; "+
					"if it is a card, move it to another slot", f.Group, other.Address, entry.Name)
			case !given && other.Driver != "":
				return fmt.Errorf("IOMMU group %s would have two owners: it also has %s, which the host uses; "+
					"if it is a card, move it to another slot", f.Group, other.Address)
			}
		}
	}
	return nil
}
