package api

import "cmp"

// VMHardware overrides the virtual hardware of a restored VM. An empty field keeps what the backup has.
type VMHardware struct {
	Firmware string `json:"firmware,omitempty" enum:"bios,uefi"`           // firmware; uefi implies the machine q35
	Machine  string `json:"machine,omitempty" enum:"q35,pc"`               // chipset; pc is the i440FX, and needs bios
	DiskBus  string `json:"diskBus,omitempty" enum:"scsi,virtio,sata,ide"` // bus of all disks; ide implies pc
	// Model of all NICs.
	NICModel string `json:"nicModel,omitempty" enum:"virtio,e1000,e1000e,rtl8139,vmxnet3"`
	// Omit the extra specs of its flavor, such as PCI devices and dedicated CPUs.
	NoExtraSpecs bool `json:"noExtraSpecs,omitempty"`
}

// Validate returns an error if a value is unknown, or if two exclude each other.
func (h *VMHardware) Validate() error {
	err := cmp.Or(checkChoice("firmware", cmp.Or(h.Firmware, "bios"), "bios", "uefi"),
		checkChoice("machine", cmp.Or(h.Machine, "q35"), "q35", "pc"),
		checkChoice("disk bus", cmp.Or(h.DiskBus, "scsi"), VMDiskBuses()...),
		checkChoice("NIC model", cmp.Or(h.NICModel, "virtio"), VMNICModels()...))
	switch {
	case err != nil:
		return err
	case h.Firmware == "uefi" && h.Machine == "pc":
		return Invalid.Errorf("the firmware uefi needs the machine q35")
	case h.DiskBus == "ide" && (h.Firmware == "uefi" || h.Machine == "q35"):
		return Invalid.Errorf("IDE needs the firmware bios and the machine pc")
	}
	return nil
}
