package spec

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
)

// Device gives a PCI device, or SR-IOV virtual functions of it, to one owner.
type Device struct {
	// Name identifies the device: up to 32 of a-z, 0-9 and inner hyphens. Pods request roost.local/NAME. Give equal
	// devices of different hosts the same name.
	Name string `json:"name" example:"fast"`
	// PCI is the address of the device, as roost host devices lists it.
	PCI string `json:"pci" title:"PCI address" example:"0000:03:00.0"`
	// ID is the vendor and device ID of the card, which the site records if it is omitted. The host does not touch
	// another card at that address until this is its ID.
	ID string `json:"id,omitempty" title:"Vendor and device ID" example:"8086:10c9"`
	// Functions is the number of SR-IOV virtual functions to create. The owner gets those, and the host keeps the
	// device. If unset, the owner gets the device itself. A change waits until the host is locked or restarts.
	Functions int `json:"functions,omitempty" title:"Virtual functions" minimum:"0" maximum:"1024" example:"4"`
	// Driver is vfio for DPDK and VMs, which needs an IOMMU, or kernel for the kernel's own driver, as for a GPU.
	Driver string `json:"driver,omitempty" enum:"vfio,kernel" default:"vfio"`
	// For is the owner: pods, VMs, or Open vSwitch with DPDK.
	For Owner `json:"for" title:"Owner" enum:"pods,vms,switch" example:"pods"`
	// Physical is the physical network of OpenStack to which the NIC is connected. The switch needs it. For VMs, it
	// makes the functions SR-IOV ports of that network.
	Physical string `json:"physical,omitempty" title:"Physical network" example:"outside"`
	// Shares is the number of containers that may use each function at once. It needs the driver kernel.
	Shares int `json:"shares,omitempty" minimum:"0" maximum:"256" default:"1"`
}

// Owner is the kind of workload that gets a [Device].
type Owner string

// Owners of a device.
const (
	ForPods   Owner = "pods"
	ForVMs    Owner = "vms"
	ForSwitch Owner = "switch"
)

// Drivers of a device.
const (
	DriverVFIO   = "vfio"
	DriverKernel = "kernel"
)

// Devices are the devices of one host.
type Devices []Device

// For returns the devices of one owner.
func (list Devices) For(owner Owner) Devices {
	return slices.DeleteFunc(slices.Clone(list), func(d Device) bool { return d.For != owner })
}

// At returns the device with a PCI address; nil if there is none.
func (list Devices) At(address string) *Device {
	if n := slices.IndexFunc(list, func(d Device) bool { return d.PCI == address }); n >= 0 {
		return &list[n]
	}
	return nil
}

// VFIO reports whether the functions are bound to vfio-pci.
func (d Device) VFIO() bool { return d.Driver != DriverKernel }

// SameBinding reports whether two entries for a card have the same owner, driver and number of functions. Only then
// can one replace the other while workloads run.
func (d Device) SameBinding(other Device) bool {
	return d.SameOwner(other) && d.VFIO() == other.VFIO() && d.Functions == other.Functions
}

// SameOwner reports whether one allocator hands out the functions of both entries. The kubelet has one for each name.
func (d Device) SameOwner(other Device) bool {
	return d.For == other.For && (d.For != ForPods || d.Name == other.Name)
}

// Count returns the number of PCI functions that the owner gets.
func (d Device) Count() int { return max(d.Functions, 1) }

// Resource returns the name of the extended resource that pods request.
func (d Device) Resource() string { return "roost.local/" + d.Name }

var (
	pciAddress   = regexp.MustCompile(`^[0-9a-f]{4,5}:[0-9a-f]{2}:[01][0-9a-f]\.[0-7]$`) // VMD has five-digit domains
	pciID        = regexp.MustCompile(`^[0-9a-f]{4}:[0-9a-f]{4}$`)
	physicalName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,10}$`) // part of the name of a network interface
)

// Validate checks everything that does not depend on the host's hardware.
func (list Devices) Validate() error {
	for n, d := range list {
		if err := cmp.Or(d.validateIdentity(), d.validateUse()); err != nil {
			return fmt.Errorf("cannot use device %q (devices): %w", d.Name, err)
		}
		if slices.ContainsFunc(list[:n], func(other Device) bool { return other.Name == d.Name }) {
			return fmt.Errorf("cannot use the name %q (devices) twice: rename one device", d.Name)
		}
		if other := list[:n].At(d.PCI); other != nil {
			return fmt.Errorf("cannot use %s (devices) as both %s and %s: a device has one owner; remove one entry",
				d.PCI, other.Name, d.Name)
		}
	}
	return nil
}

func (d Device) validateIdentity() error {
	switch {
	case d.Name == "" || len(d.Name) > 32 || CheckName(d.Name) != nil:
		return errors.New("want a name of up to 32 of a-z, 0-9 and inner hyphens")
	case pciAddress.MatchString("0000:" + d.PCI):
		return fmt.Errorf("want a PCI address with its domain, such as 0000:%s, not %[1]q", d.PCI)
	case !pciAddress.MatchString(d.PCI):
		return fmt.Errorf("want a PCI address in lower case, such as 0000:03:00.0, not %q", d.PCI)
	case d.ID != "" && !pciID.MatchString(d.ID):
		return fmt.Errorf("want an ID such as 8086:10c9, or none, not %q", d.ID)
	}
	return nil
}

func (d Device) validateUse() error {
	switch {
	case d.For == "":
		return errors.New("it has no owner; set for to pods, vms or switch")
	case !slices.Contains([]Owner{ForPods, ForVMs, ForSwitch}, d.For):
		return fmt.Errorf("want for: pods, vms or switch, not %q", d.For)
	case !slices.Contains([]string{"", DriverVFIO, DriverKernel}, d.Driver):
		return fmt.Errorf("want driver: vfio or kernel, not %q", d.Driver)
	case d.Functions < 0 || d.Functions > 1024:
		return fmt.Errorf("want up to 1024 functions, not %d", d.Functions)
	case d.Shares < 0 || d.Shares > 256:
		return fmt.Errorf("want up to 256 shares, not %d", d.Shares)
	case d.Shares > 1 && (d.For != ForPods || d.VFIO()):
		return errors.New("only pods can share a device, and only with driver: kernel; remove shares")
	case d.For == ForVMs && !d.VFIO():
		return errors.New("VMs need driver: vfio")
	case d.For == ForPods && d.Physical != "":
		return errors.New("pods have no physical network; remove physical")
	case d.For == ForSwitch && d.Physical == "":
		return errors.New("the switch needs the physical network of the NIC; set physical")
	case d.Physical != "" && !physicalName.MatchString(d.Physical):
		return fmt.Errorf("want a physical network of up to 11 letters, digits and inner _ -, not %q", d.Physical)
	}
	return nil
}
