package inventory

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"roost/appliance/api"
)

// disks lists the block devices that can store data, without partitions or duplicate paths.
func (r reader) disks() []api.Disk {
	out := []api.Disk{}
	links := r.links()
	for _, name := range r.names("sys/block") {
		base := "sys/block/" + name + "/"
		sysPath, err := filepath.EvalSymlinks(r.path("sys/block/" + name))
		if err != nil || !r.isDisk(name, sysPath) {
			continue
		}
		sectors := r.number(base + "size") // always 512-byte sectors (block/genhd.c)
		if sectors <= 0 {
			continue
		}
		disk := api.Disk{
			Path:   "/dev/" + strings.ReplaceAll(name, "!", "/"),
			Names:  links[name],
			Size:   sectors * 512,
			Sector: int(r.number(base + "queue/logical_block_size")),
			Model:  r.first(base+"device/model", base+"device/name"), // eMMC uses name
			Serial: r.serial(base),
			WWN:    r.first(base+"wwid", base+"device/wwid"),
			Bus:    bus(name, sysPath),

			Rotational: r.number(base+"queue/rotational") == 1,
			Removable:  r.number(base+"removable") == 1 || r.text(base+"device/type") == "SD",
			ReadOnly:   r.number(base+"ro") == 1,

			Controllers: r.controllers(sysPath), Content: r.content(base),
		}
		if disk.Sector == 0 {
			disk.Sector = 512
		}
		if i := slices.IndexFunc(out, func(other api.Disk) bool { return sameDisk(&disk, &other) }); i >= 0 &&
			r.text(base+"device/vendor") != "ATA" { // ATA disks have one port, and some vendors reuse WWNs
			out[i].Names = append(out[i].Names, disk.Names...)
			out[i].Controllers = append(out[i].Controllers, disk.Controllers...)
			continue
		}
		out = append(out, disk)
	}
	for i := range out {
		identify(&out[i], out)
	}
	return out
}

// controllers returns the PCI functions, except bridges, on the paths to a disk. The parent of a multipath NVMe disk
// has links to its controllers.
func (r reader) controllers(sysPath string) (list []string) {
	paths := []string{sysPath}
	if strings.Contains(sysPath, "/nvme-subsystem/") {
		paths, _ = filepath.Glob(filepath.Join(filepath.Dir(sysPath), "nvme*")) // the pattern is valid
	}
	for _, link := range paths {
		path, _ := filepath.EvalSymlinks(link) // empty if the controller is gone
		for name := range strings.SplitSeq(path, "/") {
			class := r.text("sys/bus/pci/devices/" + name + "/class")
			if class != "" && !strings.HasPrefix(class, "0x06") {
				list = append(list, name)
			}
		}
	}
	return list
}

// content returns the type of a disk's partition table or file system, from the database of udev.
func (r reader) content(base string) string {
	properties, _ := os.ReadFile(r.path("run/udev/data/b" + r.text(base+"dev"))) // a container has none
	for _, name := range []string{"ID_PART_TABLE_TYPE", "ID_FS_TYPE"} {
		_, rest, _ := strings.Cut(string(properties), "E:"+name+"=")
		if value, _, _ := strings.Cut(rest, "\n"); value != "" {
			return value
		}
	}
	return ""
}

// sameDisk reports whether two block devices are paths to one disk, as with a dual-ported SAS disk or a SAN.
func sameDisk(a, b *api.Disk) bool {
	return (a.Bus == "scsi" || a.Remote()) && a.Bus == b.Bus && a.WWN != "" && a.WWN == b.WWN && a.Serial == b.Serial &&
		a.Model == b.Model && a.Size == b.Size
}

// isDisk distinguishes disks from other block devices.
func (r reader) isDisk(name, sysPath string) bool {
	// A hidden device is one path to an NVMe disk that could have several; it has no device node.
	return r.number("sys/block/"+name+"/hidden") != 1 && isHardware(name, sysPath)
}

// OnDisk reports whether a block device is a local disk of the machine at root, a partition of one, or mapped onto
// one. Loop devices and network volumes are not.
func OnDisk(root, device string) bool {
	r := reader{filepath.Join("/", root)}
	dir := "sys/class/block/" + device
	sysPath, err := filepath.EvalSymlinks(r.path(dir))
	if err != nil { // the device was removed while its file system is still mounted
		named := func(prefix string) bool { return strings.HasPrefix(device, prefix) }
		return !slices.ContainsFunc([]string{"loop", "rbd", "nbd", "dm-"}, named)
	}
	if r.exists(dir + "/partition") {
		return OnDisk(root, filepath.Base(filepath.Dir(sysPath)))
	}
	below := r.names(dir + "/slaves")
	return isHardware(device, sysPath) || slices.ContainsFunc(below, func(d string) bool { return OnDisk(root, d) })
}

// isHardware reports whether a block device is a disk or a path to one.
func isHardware(name, sysPath string) bool {
	switch {
	case strings.Contains(sysPath, "/devices/virtual/"):
		return strings.Contains(sysPath, "/nvme-subsystem/") && !isFabric(sysPath) // the multipath NVMe device
	case strings.Contains(sysPath, "/devices/rbd/"), strings.Contains(sysPath, "/devices/platform/host"):
		return false // network volumes of pods and VMs
	case strings.HasPrefix(name, "sr"), strings.HasPrefix(name, "fd"), strings.HasPrefix(name, "mtdblock"):
		return false
	}
	emmc, ok := strings.CutPrefix(name, "mmcblk")
	// mmcblk0boot0 and similar devices are firmware areas of mmcblk0.
	return !ok || !strings.ContainsFunc(emmc, unicode.IsLetter)
}

// isFabric reports whether an NVMe disk is attached over a network. Its sysfs parent has links to its controllers.
func isFabric(disk string) bool {
	links, err := filepath.Glob(filepath.Join(filepath.Dir(disk), "nvme*"))
	return err == nil && slices.ContainsFunc(links, func(link string) bool {
		controller, err := filepath.EvalSymlinks(link)
		return err == nil && strings.Contains(controller, "/nvme-fabrics/")
	})
}

// serial returns a disk's serial number. SCSI and SATA disks have it only in a VPD page; virtio disks have it in the
// block device's directory.
func (r reader) serial(base string) string {
	if s := r.first(base+"device/serial", base+"serial"); s != "" {
		return s
	}
	page, err := os.ReadFile(r.path(base + "device/vpd_pg80"))
	if err != nil {
		return ""
	}
	return unitSerial(page)
}

// unitSerial parses the Unit Serial Number VPD page (SPC-5, section 7.7.18). The last two of its four header bytes are
// the length of the text.
func unitSerial(page []byte) string {
	if len(page) < 4 || page[1] != 0x80 {
		return ""
	}
	text := page[4:]
	text = text[:min(len(text), int(binary.BigEndian.Uint16(page[2:])))]
	printable := func(r rune) rune {
		if r == unicode.ReplacementChar || !unicode.IsPrint(r) {
			return -1
		}
		return r
	}
	return strings.TrimSpace(strings.Map(printable, string(text)))
}

func bus(name, sysPath string) string {
	switch {
	case strings.HasPrefix(name, "nvme"):
		return "nvme"
	case strings.Contains(sysPath, "/usb"):
		return "usb"
	case strings.HasPrefix(name, "vd"):
		return "virtio"
	case strings.Contains(sysPath, "/ata"):
		return "sata"
	case strings.HasPrefix(name, "mmcblk"):
		return "mmc"
	case strings.HasPrefix(name, "xvd"):
		return "xen"
	case strings.HasPrefix(name, "pmem"):
		return "pmem"
	case strings.Contains(sysPath, "/rport-"):
		return "fc"
	case strings.Contains(sysPath, "/session"):
		return "iscsi"
	case strings.HasPrefix(name, "sd"):
		return "scsi"
	}
	return ""
}

// links returns the udev symlinks of each disk, keyed by kernel name, with by-id before by-path.
func (r reader) links() map[string][]string {
	out := map[string][]string{}
	for _, dir := range []string{"dev/disk/by-id", "dev/disk/by-path"} {
		for _, link := range r.names(dir) {
			to, err := os.Readlink(r.path(dir + "/" + link))
			if err != nil {
				continue
			}
			disk := strings.ReplaceAll(strings.TrimPrefix(to, "../../"), "/", "!")
			out[disk] = append(out[disk], "/"+dir+"/"+link)
		}
	}
	return out
}

// identify picks a stable name for a disk that does not depend on the probe order, preferring its WWN. It avoids names
// that another disk shares, because udev assigns those to either disk. Some vendors give an entire batch one WWN, or
// none, and some RAID controllers give all volumes one serial number.
func identify(disk *api.Disk, all []api.Disk) {
	var wwn, serial string // values shared with another disk
	for i := range all {
		other := &all[i]
		if other.Path == disk.Path {
			continue
		}
		if disk.WWN != "" && disk.WWN == other.WWN {
			_, wwn, _ = strings.Cut(disk.WWN, ".")
		}
		if disk.Model == other.Model && disk.Serial == other.Serial {
			serial = disk.Serial
		}
	}
	const shared = 3
	rank := func(name string) int {
		switch {
		case strings.HasPrefix(name, "/dev/disk/by-path/"):
			return 2
		case wwn != "" && strings.Contains(name, wwn):
			return shared
		case strings.Contains(name, "/wwn-"), strings.Contains(name, "/nvme-eui."):
			return 0
		case serial != "" && strings.Contains(name, serial):
			return shared
		}
		return 1
	}
	slices.SortStableFunc(disk.Names, func(a, b string) int { return rank(a) - rank(b) })
	if len(disk.Names) > 0 && rank(disk.Names[0]) < shared {
		disk.ID = disk.Names[0]
		disk.Names = disk.Names[1:]
	}
	if len(disk.Names) == 0 {
		disk.Names = nil
	}
}
