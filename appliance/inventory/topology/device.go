package topology

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/siderolabs/go-pcidb/pkg/pcidb"

	"roost/appliance/api"
)

// Device is a PCI function. Names that the PCI ID database does not have are empty.
type Device struct {
	api.Device
	ClassName  string   `json:"className,omitempty"`
	VendorName string   `json:"vendorName,omitempty"`
	DeviceName string   `json:"deviceName,omitempty"`
	UsedBy     []string `json:"usedBy,omitempty"` // the NICs and disks that it provides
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
