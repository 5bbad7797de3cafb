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

// disks lists whole block devices that data could live on, each once.
func (r reader) disks() []api.Disk {
	out := []api.Disk{}
	links := r.links()
	for _, name := range r.names("sys/block") {
		base := "sys/block/" + name + "/"
		where, err := filepath.EvalSymlinks(r.path("sys/block/" + name))
		if err != nil || !r.isDisk(name, where) {
			continue
		}
		sectors := r.number(base + "size") // always of 512 bytes (block/genhd.c)
		if sectors <= 0 {
			continue
		}
		disk := api.Disk{
			Path:   "/dev/" + strings.ReplaceAll(name, "!", "/"),
			Names:  links[name],
			Size:   sectors * 512,
			Sector: int(r.number(base + "queue/logical_block_size")),
			Model:  r.first(base+"device/model", base+"device/name"), // the latter of eMMC
			Serial: r.serial(base),
			WWN:    r.first(base+"wwid", base+"device/wwid"),
			Bus:    bus(name, where),

			Rotational: r.number(base+"queue/rotational") == 1,
			Removable:  r.number(base+"removable") == 1 || r.text(base+"device/type") == "SD",
			ReadOnly:   r.number(base+"ro") == 1,
		}
		if disk.Sector == 0 {
			disk.Sector = 512
		}
		if i := slices.IndexFunc(out, func(other api.Disk) bool { return samePorts(&disk, &other) }); i >= 0 &&
			r.text(base+"device/vendor") != "ATA" { // these have one port, and some makers give many the same name
			out[i].Names = append(out[i].Names, disk.Names...)
			continue
		}
		out = append(out, disk)
	}
	for i := range out {
		identify(&out[i], out)
	}
	return out
}

// samePorts reports whether two disks of the kernel are one: a SAS disk has two ports, a disk in a storage network as
// many as there are ways to it.
func samePorts(a, b *api.Disk) bool {
	return (a.Bus == "scsi" || a.Remote()) && a.Bus == b.Bus && a.WWN != "" && a.WWN == b.WWN && a.Serial == b.Serial &&
		a.Model == b.Model && a.Size == b.Size
}

// isDisk tells disks from all else that the kernel calls a block device.
func (r reader) isDisk(name, where string) bool {
	// A hidden device is one path to an NVMe disk that could have several; it has no device node.
	return r.number("sys/block/"+name+"/hidden") != 1 && isHardware(name, where)
}

// OnDisk reports whether a block device is a disk of the machine below root, a partition of one, or mapped onto one.
// Loop devices and network volumes are not.
func OnDisk(root, device string) bool {
	r, dir := reader{filepath.Join("/", root)}, "sys/class/block/"+device
	where, err := filepath.EvalSymlinks(r.path(dir))
	if err != nil { // it was removed, and its file system is still mounted
		named := func(prefix string) bool { return strings.HasPrefix(device, prefix) }
		return !slices.ContainsFunc([]string{"loop", "rbd", "nbd", "dm-"}, named)
	}
	if r.exists(dir + "/partition") {
		return OnDisk(root, filepath.Base(filepath.Dir(where)))
	}
	below := r.names(dir + "/slaves")
	return isHardware(device, where) || slices.ContainsFunc(below, func(d string) bool { return OnDisk(root, d) })
}

// isHardware reports whether the block device with a name and a path in sysfs is a disk, or a path to one.
func isHardware(name, where string) bool {
	switch {
	case strings.Contains(where, "/devices/virtual/"):
		return strings.Contains(where, "/nvme-subsystem/") && !fabric(where) // that disk itself
	case strings.Contains(where, "/devices/rbd/"), strings.Contains(where, "/devices/platform/host"):
		return false // volumes over the network, which come and go with pods and virtual machines
	case strings.HasPrefix(name, "sr"), strings.HasPrefix(name, "fd"), strings.HasPrefix(name, "mtdblock"):
		return false
	}
	emmc, ok := strings.CutPrefix(name, "mmcblk")
	// mmcblk0boot0 and the like are areas of mmcblk0, for its firmware
	return !ok || !strings.ContainsFunc(emmc, unicode.IsLetter)
}

// fabric reports whether an NVMe disk is reached over a network. Beside it are links to its controllers.
func fabric(disk string) bool {
	links, err := filepath.Glob(filepath.Join(filepath.Dir(disk), "nvme*"))
	return err == nil && slices.ContainsFunc(links, func(link string) bool {
		controller, err := filepath.EvalSymlinks(link)
		return err == nil && strings.Contains(controller, "/nvme-fabrics/")
	})
}

// serial returns a disk's serial number. SCSI and SATA disks have it in a page of vital product data alone, virtio
// ones beside.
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

// unitSerial reads the page "Unit Serial Number" (SPC-5, section 7.7.18): four bytes of header, the last two of them
// the length of the text that follows.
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

func bus(name, where string) string {
	switch {
	case strings.HasPrefix(name, "nvme"):
		return "nvme"
	case strings.Contains(where, "/usb"):
		return "usb"
	case strings.HasPrefix(name, "vd"):
		return "virtio"
	case strings.Contains(where, "/ata"):
		return "sata"
	case strings.HasPrefix(name, "mmcblk"):
		return "mmc"
	case strings.HasPrefix(name, "xvd"):
		return "xen"
	case strings.HasPrefix(name, "pmem"):
		return "pmem"
	case strings.Contains(where, "/rport-"):
		return "fc"
	case strings.Contains(where, "/session"):
		return "iscsi"
	case strings.HasPrefix(name, "sd"):
		return "scsi"
	}
	return ""
}

// links returns the names that udev gave to each disk, by the kernel's name, those by its identity first.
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

// identify picks the name by which a disk is found again, whatever the order in which drivers find them: one by its
// World Wide Name before others. A name that another disk claims too is none: udev gives it to either. There are
// makers who write one World Wide Name into a whole batch, or none, and RAID controllers that give all their volumes
// one serial number.
func identify(disk *api.Disk, all []api.Disk) {
	var worldwide, serial string // what it shares
	for i := range all {
		other := &all[i]
		if other.Path == disk.Path {
			continue
		}
		if disk.WWN != "" && disk.WWN == other.WWN {
			_, worldwide, _ = strings.Cut(disk.WWN, ".")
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
		case worldwide != "" && strings.Contains(name, worldwide):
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
		disk.ID, disk.Names = disk.Names[0], disk.Names[1:]
	}
	if len(disk.Names) == 0 {
		disk.Names = nil
	}
}
