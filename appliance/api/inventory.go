package api

import (
	"slices"
	"strings"
)

// Inventory is the hardware of one machine, read without external programs. A field that the machine does not report is
// empty; nothing is guessed.
type Inventory struct {
	Schema   int          `json:"schema"`         // format version, always 1
	System   SystemInfo   `json:"system"`         // identity from SMBIOS
	Firmware FirmwareInfo `json:"firmware"`       // boot firmware
	CPU      CPUInfo      `json:"cpu"`            // CPU model and topology
	Memory   int64        `json:"memory"`         // memory size in bytes
	NUMA     []NUMANode   `json:"numa,omitempty"` // NUMA nodes
	Disks    []Disk       `json:"disks"`          // block devices
	NICs     []NIC        `json:"nics"`           // network interfaces
	PCI      []Device     `json:"pci,omitempty"`  // PCI functions
	BMC      string       `json:"bmc,omitempty"`  // device for in-band access to the BMC

	Links []Link `json:"links,omitempty"` // current state of NICs, bonds, VLANs and bridges
}

// SystemInfo identifies a machine by its SMBIOS tables (types 0 to 3).
type SystemInfo struct {
	Vendor  string `json:"vendor,omitempty"`  // manufacturer
	Product string `json:"product,omitempty"` // product name
	Version string `json:"version,omitempty"` // product version
	Serial  string `json:"serial,omitempty"`  // serial number
	UUID    string `json:"uuid,omitempty"`    // system UUID
	Board   string `json:"board,omitempty"`   // name of the mainboard
	Chassis string `json:"chassis,omitempty"` // asset tag or serial number of the chassis
}

// FirmwareInfo describes the boot firmware of a machine.
type FirmwareInfo struct {
	// Type of firmware; container is a machine of the lab.
	Kind    string `json:"kind" enum:"uefi,bios,container"`
	Vendor  string `json:"vendor,omitempty"`  // firmware vendor
	Version string `json:"version,omitempty"` // firmware version
	Date    string `json:"date,omitempty"`    // release date, as the firmware reports it
	// State of Secure Boot.
	SecureBoot string `json:"secureBoot" enum:"enabled,disabled,setup,unsupported"`
	TPM        string `json:"tpm,omitempty"` // TPM version, "2" or "1.2"; absent without a TPM
}

// CPUInfo describes the CPUs of a machine.
type CPUInfo struct {
	Model        string   `json:"model,omitempty"`     // model name
	Architecture string   `json:"architecture"`        // Debian architecture name, such as amd64
	Sockets      int      `json:"sockets"`             // number of sockets
	Cores        int      `json:"cores"`               // total number of cores
	Threads      int      `json:"threads"`             // total number of logical CPUs
	Microcode    string   `json:"microcode,omitempty"` // microcode revision
	Flags        []string `json:"flags,omitempty"`     // CPU flags that matter to workloads, sorted
}

// NUMANode is a memory node with its CPUs.
type NUMANode struct {
	ID        int           `json:"id"`                  // node number
	CPUs      string        `json:"cpus"`                // CPUs in the kernel's list format, such as 0-3,8
	Memory    int64         `json:"memory"`              // memory size in bytes
	HugePages map[int64]int `json:"hugePages,omitempty"` // reserved pages by page size in bytes
}

// Disk is one block device that is not a partition, RAM disk or loop device.
type Disk struct {
	Path string `json:"path"` // device path under /dev
	// Stable name, by WWN or by model and serial number, or by hardware path if those are missing or ambiguous.
	ID     string   `json:"id,omitempty"`
	Names  []string `json:"names,omitempty"`  // all other names in /dev/disk/by-id and /dev/disk/by-path
	Size   int64    `json:"size"`             // size in bytes
	Sector int      `json:"sector"`           // logical sector size in bytes
	Model  string   `json:"model,omitempty"`  // model name
	Serial string   `json:"serial,omitempty"` // serial number
	WWN    string   `json:"wwn,omitempty"`    // World Wide Name
	// Bus type: nvme, sata, scsi, virtio, usb, mmc, xen, pmem, fc or iscsi.
	Bus        string `json:"bus,omitempty"`
	Rotational bool   `json:"rotational,omitempty"` // the disk is a spinning disk
	Removable  bool   `json:"removable,omitempty"`  // the disk is removable, or a memory card
	ReadOnly   bool   `json:"readOnly,omitempty"`   // the disk is write-protected

	Controllers []string `json:"controllers,omitempty"` // PCI addresses of the functions through which it is attached
	Content     string   `json:"content,omitempty"`     // type of its partition table or file system, as udev found it
}

// HasName reports whether name is one of the disk's names.
func (d *Disk) HasName(name string) bool {
	return name == d.Path || name == d.ID || slices.Contains(d.Names, name)
}

// Remote reports whether the disk is in a storage network, where other machines may use it too.
func (d *Disk) Remote() bool { return d.Bus == "fc" || d.Bus == "iscsi" }

// NIC is a physical network interface.
type NIC struct {
	Name      string   `json:"name"`                // interface name
	MAC       string   `json:"mac"`                 // MAC address; the permanent one if the kernel reports it
	Driver    string   `json:"driver,omitempty"`    // kernel driver
	Bus       string   `json:"bus,omitempty"`       // PCI address
	Carrier   bool     `json:"carrier"`             // the link is up
	Speed     int      `json:"speed,omitempty"`     // link speed in Mbit/s; absent if unknown
	NUMA      int      `json:"numa"`                // NUMA node, or -1 if there is none
	VFs       int      `json:"vfs,omitempty"`       // maximum number of SR-IOV virtual functions
	Addresses []string `json:"addresses,omitempty"` // IP addresses
	Neighbour string   `json:"neighbour,omitempty"` // LLDP neighbor: system name and port of the switch
}

// Device is one PCI function.
type Device struct {
	Address string `json:"address"`          // PCI address, such as 0000:00:1f.2
	Class   string `json:"class"`            // class code, six hexadecimal digits
	Vendor  string `json:"vendor"`           // vendor ID, four hexadecimal digits
	Device  string `json:"device"`           // device ID, four hexadecimal digits
	Driver  string `json:"driver,omitempty"` // kernel driver
	NUMA    int    `json:"numa"`             // NUMA node, or -1 if there is none

	Group  string `json:"group,omitempty"`  // IOMMU group; absent without an IOMMU
	Parent string `json:"parent,omitempty"` // PCI address of the physical function, if this is a virtual function
	// Maximum number of SR-IOV virtual functions.
	MaxFunctions int `json:"maxFunctions,omitempty"`
	Functions    int `json:"functions,omitempty"` // current number of virtual functions
}

// MACs returns the addresses of all interfaces, lower case and sorted, each once.
func (i *Inventory) MACs() []string {
	macs := []string{}
	for _, nic := range i.NICs {
		if mac := strings.ToLower(nic.MAC); mac != "" {
			macs = append(macs, mac)
		}
	}
	slices.Sort(macs)
	return slices.Compact(macs)
}

// Describe copies the hardware summary into the host.
func (i *Inventory) Describe(h *Host) {
	h.Serial = i.System.Serial
	h.Product = strings.TrimSpace(i.System.Vendor + " " + i.System.Product)
	h.MACs = i.MACs()
	h.CPUs = i.CPU.Threads
	h.Memory = i.Memory
	h.Storage = 0
	for _, disk := range i.Disks {
		if stick := disk.Removable && disk.Bus == "usb"; !stick && !disk.ReadOnly && !disk.Remote() {
			h.Storage += disk.Size
		}
	}
}
