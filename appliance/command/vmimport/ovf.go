package vmimport

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// envelope is the part of an OVF file (DMTF DSP0243) that an import reads, with extensions of VMware and VirtualBox.
type envelope struct {
	XMLName xml.Name  `xml:"Envelope"`
	Files   []ovfFile `xml:"References>File"`
	Disks   []ovfDisk `xml:"DiskSection>Disk"`
	Options []struct {
		ID      string `xml:"id,attr"`
		Default string `xml:"default,attr"`
	} `xml:"DeploymentOptionSection>Configuration"`
	Systems   []ovfSystem `xml:"VirtualSystem"`
	Collected []ovfSystem `xml:"VirtualSystemCollection>VirtualSystem"`
	Nested    []struct{}  `xml:"VirtualSystemCollection>VirtualSystemCollection"`
}

type ovfFile struct {
	ID          string `xml:"id,attr"`
	Name        string `xml:"href,attr"`
	Compression string `xml:"compression,attr"`
	ChunkSize   string `xml:"chunkSize,attr"`
}

type ovfDisk struct {
	ID       string `xml:"diskId,attr"`
	File     string `xml:"fileRef,attr"`
	Parent   string `xml:"parentRef,attr"`
	Capacity string `xml:"capacity,attr"`
	Units    string `xml:"capacityAllocationUnits,attr"`
}

type ovfSystem struct {
	ID   string `xml:"id,attr"`
	Name string
	OS   struct {
		Type        string `xml:"osType,attr"`
		Description string
	} `xml:"OperatingSystemSection"`
	Hardware []struct {
		Items []ovfItem `xml:",any"` // Item, StorageItem, EthernetPortItem and VMware's Config
	} `xml:"VirtualHardwareSection"`
	Properties []struct{} `xml:"ProductSection>Property"`

	Firmware struct {
		Type string `xml:"type,attr"`
	} `xml:"Machine>Hardware>Firmware"`
	Adapters []struct {
		Enabled string `xml:"enabled,attr"`
		MAC     string `xml:"MACAddress,attr"`
	} `xml:"Machine>Hardware>Network>Adapter"`
}

type ovfItem struct {
	Options string `xml:"configuration,attr"`
	Bound   string `xml:"bound,attr"`
	Key     string `xml:"key,attr"`
	Value   string `xml:"value,attr"`

	InstanceID, Parent, ResourceType, ResourceSubType, HostResource string
	VirtualQuantity, AllocationUnits                                string
	Address, Connection, AutomaticAllocation                        string
}

// Values of ResourceType (CIM_ResourceAllocationSettingData).
const (
	ovfCPU, ovfMemory, ovfIDE, ovfNIC = "3", "4", "5", "10"
	ovfDiskDrive, ovfLogicalDisk      = "17", "31"
)

// parseOVF returns the VM of an OVF file. A disk without a file has a size, and no origin.
func parseOVF(content string) (*VM, error) {
	saved := newSavedText(content)
	decoder := xml.NewDecoder(strings.NewReader(saved.content))
	decoder.CharsetReader = saved.decodeDeclared
	var e envelope
	if err := decoder.Decode(&e); err != nil {
		return nil, fmt.Errorf("its OVF file is invalid: %v; export the VM again, or save the file as UTF-8", err)
	}
	systems := append(e.Systems, e.Collected...)
	if len(systems) != 1 || len(e.Nested) > 0 || len(systems[0].Hardware) == 0 {
		return nil, errors.New("it does not describe exactly one VM; export each VM by itself, or import the disks")
	}
	system := &systems[0]
	vm := &VM{
		Name: cmp.Or(strings.TrimSpace(system.Name), system.ID), UEFI: strings.HasPrefix(system.Firmware.Type, "EFI"),
		Windows: strings.HasPrefix(strings.ToLower(system.OS.Type), "win") ||
			strings.Contains(strings.ToLower(system.OS.Description), "windows"),
	}
	if len(system.Properties) > 0 {
		vm.note("The guest does not get the OVF properties; configure it on its screen.")
	}
	items := e.defaultItems(system.Hardware[0].Items)
	nics := 0
	for _, item := range items {
		var err error
		switch item.ResourceType {
		case ovfCPU:
			vm.CPUs, err = settings{"VirtualQuantity": item.VirtualQuantity}.number("VirtualQuantity", 1)
		case ovfMemory:
			vm.Memory, err = ovfBytes(item.VirtualQuantity, cmp.Or(item.AllocationUnits, "MB"))
			vm.Memory = (vm.Memory + 1<<20 - 1) &^ (1<<20 - 1)
		case ovfNIC:
			vm.addNIC(NIC{
				Name: fmt.Sprint("net", nics), Model: cmp.Or(item.ResourceSubType, "e1000"), Network: item.Connection,
				MAC: cmp.Or(item.Address, system.adapterMAC(nics)),
			}, item.AutomaticAllocation != "false")
			nics++
		case ovfDiskDrive, ovfLogicalDisk:
			err = e.addDisk(vm, item, items)
		default:
			if strings.Contains(item.HostResource, "/disk/") { // such as an NVDIMM
				vm.note("The disk %s is on no disk controller, and is not imported.", path.Base(item.HostResource))
			}
		}
		if err != nil {
			return nil, err
		}
		vm.UEFI = vm.UEFI || item.Key == "firmware" && item.Value == "efi"
		vm.SecureBoot = vm.SecureBoot ||
			item.Value == "true" && strings.Contains(strings.ToLower(item.Key), "secureboot")
		vm.TPM = vm.TPM || item.ResourceSubType == "vmware.vtpm"
	}
	return vm, nil
}

// defaultItems returns the items of the default deployment option, without white space around their values.
func (e *envelope) defaultItems(all []ovfItem) (items []ovfItem) {
	option := ""
	for _, o := range e.Options {
		if option == "" || o.Default == "true" {
			option = o.ID
		}
	}
	for _, i := range all {
		for _, value := range []*string{
			&i.InstanceID, &i.Parent, &i.ResourceType, &i.ResourceSubType, &i.HostResource, &i.VirtualQuantity,
			&i.Address, &i.Connection, &i.AutomaticAllocation,
		} {
			*value = strings.TrimSpace(*value)
		}
		applies := i.Options == "" || slices.Contains(strings.Fields(i.Options), option)
		if applies && i.Bound != "min" && i.Bound != "max" {
			items = append(items, i)
		}
	}
	return items
}

// adapterMAC returns the MAC address of the nth enabled NIC of VirtualBox, if there is one.
func (s *ovfSystem) adapterMAC(n int) string {
	for _, a := range s.Adapters {
		if a.Enabled == "true" {
			n--
			if n < 0 {
				return a.MAC
			}
		}
	}
	return ""
}

func (e *envelope) addDisk(vm *VM, item ovfItem, items []ovfItem) (err error) {
	id := path.Base(item.HostResource) // as in ovf:/disk/vmdisk1 or ovf:/file/file1
	disk := ovfDisk{File: id}
	name := ""
	size := int64(0)
	if i := slices.IndexFunc(e.Disks, func(d ovfDisk) bool { return d.ID == id }); i >= 0 {
		disk = e.Disks[i]
	}
	switch i := slices.IndexFunc(e.Files, func(f ovfFile) bool { return f.ID == disk.File }); {
	case disk.Parent != "":
		return fmt.Errorf("its disk %.80q has only the changes to another; export the VM without snapshots", id)
	case disk.File == "":
		size, err = ovfBytes(disk.Capacity, disk.Units)
	case i < 0:
		return fmt.Errorf("its OVF file has no file for the disk %.80q; export the VM again", item.HostResource)
	default:
		name, err = e.Files[i].fileName()
	}
	vm.addDisk(fmt.Sprint("disk", len(vm.Disks)), vm.ovfBus(item.Parent, items), name)
	added := &vm.Disks[len(vm.Disks)-1]
	added.Size = size
	if name != "" {
		added.Capacity, _ = ovfBytes(disk.Capacity, disk.Units) // optional
	}
	return err
}

func (f *ovfFile) fileName() (string, error) {
	if f.ChunkSize != "" || f.Compression != "" && f.Compression != "identity" {
		return "", fmt.Errorf("its file %.200q is compressed or split; export the VM without that, or unpack the "+
			"disks and import those", f.Name)
	}
	if name, err := url.PathUnescape(f.Name); err == nil { // it is a URI reference
		return insideName(name)
	}
	return insideName(f.Name)
}

// ovfBus returns the bus for the controller with an ID.
func (vm *VM) ovfBus(id string, items []ovfItem) string {
	i := slices.IndexFunc(items, func(item ovfItem) bool { return item.InstanceID == id && id != "" })
	if i < 0 {
		return "sata"
	}
	switch kind := strings.ToLower(items[i].ResourceSubType); {
	case items[i].ResourceType == ovfIDE:
		return "ide"
	case strings.Contains(kind, "virtio"):
		return "scsi"
	case strings.Contains(kind, "ahci"):
		return "sata"
	default:
		return vm.replaceController(cmp.Or(kind, "SCSI"))
	}
}

var ovfUnits = regexp.MustCompile(`^(?:(?:bytes?)?|byte\*2\^([0-4]?\d)|([kmgt])(?:ilo|ega|iga|era|i)?b(?:ytes?)?)$`)

// ovfBytes converts a quantity with units such as "byte * 2^20" or "MegaBytes".
func ovfBytes(quantity, units string) (int64, error) {
	n, err := strconv.ParseUint(strings.TrimSpace(quantity), 10, 56)
	match := ovfUnits.FindStringSubmatch(strings.ToLower(strings.Join(strings.Fields(units), "")))
	if err == nil && match != nil {
		shift, _ := strconv.Atoi(match[1]) // 0 if it is empty
		if match[2] != "" {
			shift = 10 + 10*strings.Index("kmgt", match[2])
		}
		if n < 1<<(56-shift) {
			return int64(n) << shift, nil
		}
	}
	return 0, fmt.Errorf("its OVF file has the invalid size %.40q with the units %.40q; correct it", quantity, units)
}
