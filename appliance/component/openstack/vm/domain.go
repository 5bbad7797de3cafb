package vm

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
)

// domain is libvirt's XML of a saved VM. It has what nova's API omits: the bus of each disk, the order of the NICs, and
// the hardware of a VM that boots from a volume.
type domain struct {
	OS struct {
		Type struct {
			Machine string `xml:"machine,attr"`
		} `xml:"type"`
		Loader *struct {
			Secure string `xml:"secure,attr"`
		} `xml:"loader"`
		Boot []struct {
			Device string `xml:"dev,attr"`
		} `xml:"boot"`
	} `xml:"os"`
	HyperV      *struct{}    `xml:"features>hyperv"`
	Disks       []domainDisk `xml:"devices>disk"`
	Controllers []device     `xml:"devices>controller"`
	MACs        []device     `xml:"devices>interface>mac"`
	NICs        []device     `xml:"devices>interface>model"`
	Videos      []device     `xml:"devices>video>model"`
	Inputs      []device     `xml:"devices>input"`
	Channels    []device     `xml:"devices>channel>target"`
}

type domainDisk struct {
	Kind   string `xml:"device,attr"` // disk or cdrom
	Serial string `xml:"serial"`      // ID of its volume
	Target device `xml:"target"`
}

// device has the attributes of any element below devices.
type device struct {
	Type    string `xml:"type,attr"`
	Model   string `xml:"model,attr"`
	Bus     string `xml:"bus,attr"`
	Name    string `xml:"name,attr"`
	Address string `xml:"address,attr"`
}

func parseDomain(text []byte) (*domain, error) {
	d := &domain{}
	if err := xml.Unmarshal(text, d); err != nil {
		return nil, fmt.Errorf("cannot read its %s: %w", domainFile, err)
	}
	return d, nil
}

// disk returns the device of a volume, which is empty if it is unknown. d may be nil, here and in the next two methods.
func (d *domain) disk(volume string) domainDisk {
	if d == nil || volume == "" {
		return domainDisk{}
	}
	if i := slices.IndexFunc(d.Disks, func(disk domainDisk) bool { return disk.Serial == volume }); i >= 0 {
		return d.Disks[i]
	}
	return domainDisk{}
}

// position returns the index of the NIC with a MAC address, or -1.
func (d *domain) position(mac string) int {
	if d == nil {
		return -1
	}
	return slices.IndexFunc(d.MACs, func(nic device) bool { return nic.Address == mac })
}

// bootsFrom reports whether the boot order has a kind of disk. By default that has the CD-ROM, as for an installation.
func (d *domain) bootsFrom(kind string) bool {
	if d == nil {
		return kind == "cdrom"
	}
	for _, entry := range d.OS.Boot {
		if entry.Device == kind || entry.Device == "hd" && kind == "disk" {
			return true
		}
	}
	return false
}

// correct changes the image properties that would give a VM other hardware than the domain's. Nova copies those of a
// volume only when it creates the VM, and they may have been edited since.
func (d *domain) correct(h hardware) {
	set := func(key, novaDefault, value string) {
		if value != "" && (h[key] != "" || value != novaDefault) {
			h[key] = value
		}
	}
	has := func(list []device, want device) bool { return slices.Contains(list, want) }
	set(keyFirmware, "bios", either(d.OS.Loader != nil, "uefi", "bios"))
	if h[keySecureBoot] != "optional" {
		isSecure := d.OS.Loader != nil && d.OS.Loader.Secure == "yes"
		set(keySecureBoot, "disabled", either(isSecure, "required", "disabled"))
	}
	if machine := d.OS.Type.Machine; h[keyMachine] != machine && strings.HasPrefix(machine, "pc-") {
		set(keyMachine, "pc", either(strings.HasPrefix(machine, "pc-q35"), "q35", "pc"))
	}
	if d.HyperV != nil {
		h["os_type"] = "windows"
	}
	if len(d.NICs) > 0 {
		set(keyNICModel, "virtio", d.NICs[0].Type)
	}
	if len(d.Videos) > 0 {
		set("hw_video_model", "virtio", d.Videos[0].Type)
	}
	if has(d.Controllers, device{Type: "scsi", Model: "virtio-scsi"}) {
		h[keySCSIModel] = "virtio-scsi"
	}
	if has(d.Inputs, device{Type: "keyboard", Bus: "usb"}) { // nova adds it at the second start of a VM
		h["hw_input_bus"] = "usb"
	}
	if has(d.Channels, device{Type: "virtio", Name: "org.qemu.guest_agent.0"}) {
		h["hw_qemu_guest_agent"] = "yes"
	}
}

func either(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}
