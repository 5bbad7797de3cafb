// Package inventory discovers the hardware of a machine.
//
// It reads sysfs, procfs and the kernel's SMBIOS strings and runs no other program, so a discovery image needs no
// lshw, dmidecode or ethtool, and discovery takes milliseconds. The root directory is a parameter, so tests can use
// recorded trees.
//
// Promises: an unavailable value stays empty; one unreadable file does not affect the rest; all lists have a fixed
// order, so two inventories of one machine compare equal.
//
// Rejected: ghw (it runs programs, and depends on plist and WMI decoders); parsing /sys/firmware/dmi/tables
// (/sys/class/dmi has all that is needed).
package inventory

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"

	"roost/appliance/api"
)

// reader reads the /sys and /proc trees below root.
type reader struct{ root string }

// Read returns the hardware of the machine whose file system is at root. It never fails: unreadable values are
// omitted, and without /sys the inventory is empty.
func Read(root string) *api.Inventory {
	r := reader{root: root}
	out := &api.Inventory{Schema: 1, Disks: []api.Disk{}, NICs: []api.NIC{}}
	r.system(out)
	r.firmware(out)
	r.cpus(out)
	out.Memory = r.memory()
	out.NUMA = r.nodes()
	out.Disks = r.disks()
	out.NICs = r.nics()
	out.PCI = r.devices()
	for _, device := range []string{"ipmi0", "ipmi/0", "ipmidev/0"} {
		if r.exists("dev/" + device) {
			out.BMC = "/dev/" + device
			break
		}
	}
	return out
}

func (r reader) path(name string) string { return filepath.Join(r.root, name) }

// text returns the trimmed first line of a small file, or "" if it cannot be read.
func (r reader) text(name string) string {
	b, err := os.ReadFile(r.path(name))
	if err != nil {
		return ""
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(b)), "\n")
	return strings.TrimSpace(strings.ToValidUTF8(line, ""))
}

// first returns the first non-empty text among the files.
func (r reader) first(names ...string) string {
	for _, name := range names {
		if text := r.text(name); text != "" {
			return text
		}
	}
	return ""
}

func (r reader) number(name string) int64 {
	n, err := strconv.ParseInt(r.text(name), 0, 64)
	if err != nil {
		return 0
	}
	return n
}

// node returns the NUMA node of a device, or -1 if it has none.
func (r reader) node(name string) int {
	n, err := strconv.Atoi(r.text(name))
	if err != nil {
		return -1
	}
	return n
}

func (r reader) exists(name string) bool {
	_, err := os.Stat(r.path(name))
	return err == nil
}

// names returns the sorted entries of a directory.
func (r reader) names(dir string) []string {
	entries, err := os.ReadDir(r.path(dir))
	if err != nil {
		return nil
	}
	var out []string
	for _, e := range entries {
		out = append(out, e.Name())
	}
	return out
}

// target returns the base name of a symbolic link's target.
func (r reader) target(link string) string {
	to, err := os.Readlink(r.path(link))
	if err != nil {
		return ""
	}
	return filepath.Base(to)
}

// system reads the SMBIOS strings, ignoring vendors' placeholders.
func (r reader) system(out *api.Inventory) {
	dmi := func(name string) string {
		if s := r.text("sys/class/dmi/id/" + name); !isPlaceholder(s) {
			return s
		}
		return ""
	}
	s := &out.System
	s.Vendor = dmi("sys_vendor")
	s.Product = dmi("product_name")
	s.Version = dmi("product_version")
	s.Serial = dmi("product_serial")
	s.UUID = strings.ToLower(dmi("product_uuid"))
	s.Board = dmi("board_name")
	s.Chassis = dmi("chassis_asset_tag")
	if s.Chassis == "" {
		s.Chassis = dmi("chassis_serial")
	}
	f := &out.Firmware
	f.Vendor = dmi("bios_vendor")
	f.Version = dmi("bios_version")
	f.Date = dmi("bios_date")
}

func (r reader) firmware(out *api.Inventory) {
	f := &out.Firmware
	f.Kind = "bios"
	f.SecureBoot = "unsupported"
	if r.exists("sys/firmware/efi") {
		f.Kind = "uefi"
	}
	if r.exists("sys/class/tpm/tpm0") {
		f.TPM = "1.2"
		if r.text("sys/class/tpm/tpm0/tpm_version_major") == "2" {
			f.TPM = "2"
		}
	}
	const global = "-8be4df61-93ca-11d2-aa0d-00e098032b8c"
	variable := func(name string) (byte, bool) {
		b, err := os.ReadFile(r.path("sys/firmware/efi/efivars/" + name + global))
		if err != nil || len(b) != 5 { // four bytes of attributes, one of value
			return 0, false
		}
		return b[4], true
	}
	secure, ok := variable("SecureBoot")
	setup, _ := variable("SetupMode")
	switch {
	case !ok:
	case setup == 1:
		f.SecureBoot = "setup"
	case secure == 1:
		f.SecureBoot = "enabled"
	default:
		f.SecureBoot = "disabled"
	}
}

// memory returns the total memory in bytes.
func (r reader) memory() int64 {
	proc, err := procfs.NewFS(r.path("proc"))
	if err != nil {
		return 0
	}
	info, err := proc.Meminfo()
	if err != nil || info.MemTotalBytes == nil {
		return 0
	}
	return int64(*info.MemTotalBytes)
}

// nodeMemory returns the memory of a NUMA node in bytes, from the first line of its meminfo file.
func (r reader) nodeMemory(dir string) int64 {
	var node, kilobytes int64
	if _, err := fmt.Sscanf(r.text(dir+"/meminfo"), "Node %d MemTotal: %d kB", &node, &kilobytes); err != nil {
		return 0
	}
	return kilobytes << 10
}

func (r reader) nodes() (out []api.NUMANode) {
	const base = "sys/devices/system/node/"
	for _, name := range r.names(base) {
		id, err := strconv.Atoi(strings.TrimPrefix(name, "node"))
		if err != nil || !strings.HasPrefix(name, "node") {
			continue
		}
		node := api.NUMANode{
			ID: id, CPUs: r.text(base + name + "/cpulist"), Memory: r.nodeMemory(base + name),
		}
		for _, size := range r.names(base + name + "/hugepages") {
			kilobytes, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimPrefix(size, "hugepages-"), "kB"), 10, 64)
			if pages := int(r.number(base + name + "/hugepages/" + size + "/nr_hugepages")); err == nil && pages > 0 {
				if node.HugePages == nil {
					node.HugePages = map[int64]int{}
				}
				node.HugePages[kilobytes<<10] = pages
			}
		}
		out = append(out, node)
	}
	slices.SortFunc(out, func(a, b api.NUMANode) int { return a.ID - b.ID })
	return out
}
