package machines

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// disk is one disk as the kernel shows it.
type disk struct {
	name   string // of the kernel
	driver string // its module, below kernel/drivers
	at     string // the device that this module drives, below /sys/devices
	unit   string // of a SCSI disk: host:channel:target:lun
	gb     int    // 0: no medium

	model, serial, wwn string
	several            bool // NVMe: could have several controllers, so the kernel hides the path to it
	card               bool // a card in a slot, not soldered
	removable          bool
	names              []string // below /dev/disk/by-id; a later disk takes a name from an earlier one, as with udev
	place              string   // below /dev/disk/by-path
}

// port is one network interface.
type port struct {
	name   string
	driver string // its module, below kernel/drivers
	at     string // below /sys/devices
	mac    string
	more   map[string]string // further files of the interface
}

// tree is a directory that looks like the root of one unit of a machine.
type tree struct {
	t    *testing.T
	root string
	unit int
}

// write makes a file. A # in what it holds becomes the number of the unit.
func (r tree) write(name, text string) {
	r.t.Helper()
	file := filepath.Join(r.root, name)
	text = strings.ReplaceAll(text, "#", strconv.Itoa(r.unit))
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		r.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(text+"\n"), 0o644); err != nil {
		r.t.Fatal(err)
	}
}

// link makes a symbolic link, in the place of an older one. Both names begin at the root.
func (r tree) link(name, to string) {
	r.t.Helper()
	name = strings.ReplaceAll(name, "#", strconv.Itoa(r.unit))
	relative, err := filepath.Rel(path.Dir(name), to)
	if err != nil {
		r.t.Fatal(err)
	}
	if err := os.MkdirAll(filepath.Join(r.root, path.Dir(name)), 0o755); err != nil {
		r.t.Fatal(err)
	}
	if err := os.Remove(filepath.Join(r.root, name)); err != nil && !os.IsNotExist(err) {
		r.t.Fatal(err)
	}
	if err := os.Symlink(relative, filepath.Join(r.root, name)); err != nil {
		r.t.Fatal(err)
	}
}

// plant makes the files of one unit that its kernel and udev would show.
func (m *machine) plant(t *testing.T, unit int) string {
	t.Helper()
	r := tree{t: t, root: t.TempDir(), unit: unit}
	r.write("sys/firmware/efi/fw_platform_size", "64")
	for name, text := range map[string]string{
		"sys_vendor": m.vendor, "product_name": m.product, "product_version": m.version, "product_serial": m.serial,
		"product_uuid": m.uuid, "chassis_serial": m.chassis, "chassis_asset_tag": m.asset,
	} {
		r.write("sys/class/dmi/id/"+name, text)
	}
	for _, d := range m.disks {
		r.disk(d)
	}
	for _, p := range m.ports {
		device := "sys/devices/" + p.at
		directory := device + "/net/" + p.name
		r.write(directory+"/address", p.mac)
		r.write(directory+"/type", "1")
		for name, text := range p.more {
			r.write(directory+"/"+name, text)
		}
		r.link(directory+"/device", device)
		r.link(device+"/driver", "sys/drivers/"+strings.ReplaceAll(path.Base(p.driver), "-", "_"))
		r.link("sys/class/net/"+p.name, directory)
	}
	return r.root
}

func (r tree) disk(d disk) {
	controller := "sys/devices/" + d.at
	directory := controller + "/block/" + d.name
	device := controller // the device of most drivers
	switch {
	case d.unit != "":
		host, _, _ := strings.Cut(d.unit, ":")
		target := d.unit[:strings.LastIndex(d.unit, ":")]
		device = fmt.Sprintf("%s/host%s/target%s/%s", controller, host, target, d.unit)
		directory = device + "/block/" + d.name
		if strings.Contains(d.at, "/ata") {
			r.write(device+"/vendor", "ATA     ")
		}
		if d.serial != "" {
			r.write(device+"/vpd_pg80", "\x00\x80\x00"+string(rune(len(d.serial)))+d.serial)
		}
	case strings.HasPrefix(d.name, "nvme"):
		device = controller + "/nvme/" + d.name[:strings.Index(d.name, "n1")]
		directory = device + "/" + d.name
		if d.several {
			directory = device + "/" + strings.Replace(d.name, "n1", "c0n1", 1)
			r.write(directory+"/hidden", "1")
			r.write(directory+"/size", "1")
			r.link("sys/block/"+path.Base(directory), directory)
			subsystem := "sys/devices/virtual/nvme-subsystem/nvme-subsys" +
				d.name[len("nvme"):strings.Index(d.name, "n1")]
			r.link(subsystem+"/"+path.Base(device), device)
			device = subsystem
			directory = subsystem + "/" + d.name
		}
	case strings.HasPrefix(d.name, "mmcblk"):
		device = controller + "/mmc_host/mmc0/mmc0:0001"
		directory = device + "/block/" + d.name
		r.write(device+"/name", d.model)
		r.write(device+"/type", map[bool]string{false: "MMC", true: "SD"}[d.card])
		if !d.card { // areas for firmware
			area := directory + "/" + d.name + "boot0"
			r.write(area+"/size", "8192")
			r.link("sys/block/"+d.name+"boot0", area)
		}
	}
	r.write(directory+"/size", strconv.Itoa(d.gb*1_000_000_000/512))
	r.write(directory+"/removable", map[bool]string{false: "0", true: "1"}[d.removable])
	if d.unit != "" || strings.HasPrefix(d.name, "nvme") {
		r.write(device+"/model", d.model)
	}
	if d.serial != "" && d.unit == "" {
		r.write(device+"/serial", d.serial)
	}
	if d.wwn != "" {
		r.write(directory+"/wwid", d.wwn)
	}
	r.link(directory+"/device", device)
	r.link("sys/block/"+d.name, directory)
	for _, name := range d.names {
		r.link("dev/disk/by-id/"+name, "dev/"+d.name)
	}
	if d.place != "" {
		r.link("dev/disk/by-path/"+d.place, "dev/"+d.name)
	}
}
