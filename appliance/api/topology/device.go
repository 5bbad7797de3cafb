package topology

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/siderolabs/go-pcidb/pkg/pcidb"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Device is a PCI function. Names that the PCI ID database does not have are empty.
type Device struct {
	api.Device
	ClassName  string   `json:"className,omitempty"`
	VendorName string   `json:"vendorName,omitempty"`
	DeviceName string   `json:"deviceName,omitempty"`
	UsedBy     []string `json:"usedBy,omitempty"` // the NICs and disks that it provides

	Owner spec.Owner `json:"owner,omitempty"` // the configured owner of the function, or of its virtual functions
	Entry string     `json:"entry,omitempty"` // the name of that entry of devices
}

// addOwners marks the configured cards and their virtual functions. Another card in the slot has no owner.
func addOwners(r Records, devices map[string]*Device) {
	for _, entry := range r.Config.Devices {
		if r.Inventory.CheckCard(entry) != nil {
			continue
		}
		for _, f := range append(r.Inventory.Functions(entry), api.Device{Address: entry.PCI}) {
			devices[f.Address].Owner = entry.For
			devices[f.Address].Entry = entry.Name
		}
	}
}

// Assignment describes the owner, as in "pods: fast"; it is empty if the host keeps the device.
func (d Device) Assignment() string {
	switch {
	case d.Owner == "":
		return ""
	case d.Functions > 0:
		return fmt.Sprintf("%s: %s (%d VFs)", d.Owner, d.Entry, d.Functions)
	}
	return fmt.Sprintf("%s: %s", d.Owner, d.Entry)
}

// named looks up the names of a device.
func named(d api.Device) Device {
	out := Device{Device: d}
	if code, err := strconv.ParseUint(d.Class, 16, 24); err == nil {
		class, _ := pcidb.LookupClass(uint8(code >> 16))
		subclass, _ := pcidb.LookupSubclass(uint8(code>>16), uint8(code>>8))
		out.ClassName = cmp.Or(subclass, class)
	}
	if vendor, err := strconv.ParseUint(d.Vendor, 16, 16); err == nil {
		out.VendorName, _ = pcidb.LookupVendor(uint16(vendor))
		if device, err := strconv.ParseUint(d.Device, 16, 16); err == nil {
			out.DeviceName, _ = pcidb.LookupProduct(uint16(vendor), uint16(device))
		}
	}
	return out
}

// Name returns vendor and model, with IDs in place of unknown names, as lspci does.
func (d Device) Name() string {
	return cmp.Or(d.VendorName, "Vendor "+d.Vendor) + " " + cmp.Or(d.DeviceName, "Device "+d.Device.Device)
}

// IsAccelerator reports whether the device is a GPU, a coprocessor, or an encryption or processing accelerator.
func (d Device) IsAccelerator() bool {
	for _, class := range []string{"03", "0b40", "10", "12"} {
		if strings.HasPrefix(d.Class, class) {
			return true
		}
	}
	return false
}
