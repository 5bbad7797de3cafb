package probe

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/inventory"
	"roost/appliance/spec"
)

// Trouble is what the kernel says against a disk, or against the file system on a partition.
type Trouble struct {
	Device  string // without /dev/
	Problem string
}

// Troubles returns file systems in which the kernel found errors, and disks that it gave up (Linux:
// Documentation/ABI/testing/sysfs-fs-ext4, drivers/scsi/scsi_sysfs.c). Volumes of pods and VMs are omitted.
func Troubles(root string) (out []Trouble) {
	t := tree(root)
	for _, file := range t.names("sys/fs/ext4/*/errors_count") {
		if n := t.text(file); n != "" && n != "0" {
			out = append(out, Trouble{path.Base(path.Dir(file)), "its file system has errors"})
		}
	}
	for _, file := range t.names("sys/block/*/device/state") {
		if state := t.text(file); state == "offline" || state == "transport-offline" || state == "dead" {
			out = append(out, Trouble{strings.Split(file, "/")[2], "it does not answer: " + state})
		}
	}
	return slices.DeleteFunc(out, func(t Trouble) bool { return !inventory.OnDisk(root, t.Device) })
}

// disk is one of this host.
type disk struct {
	api.Disk
	name  string // of the kernel
	id    part
	guest bool // a stick or a card, which people take out when they like
}

// disks returns the disks of this host. The one that it started from is no guest, whatever it is.
func (p *Probes) disks() (out []disk) {
	hardware, err := p.Hardware()
	if err != nil {
		return nil
	}
	for _, d := range hardware.Disks {
		name := strings.ReplaceAll(strings.TrimPrefix(d.Path, "/dev/"), "/", "!")
		id := cmp.Or(d.Serial, d.WWN, name)
		twin := func(o api.Disk) bool { return o.Path != d.Path && o.Serial == d.Serial }
		if slices.ContainsFunc(hardware.Disks, twin) {
			id = cmp.Or(d.WWN, name) // volumes of a RAID controller have the serial number of that
		}
		guest := (d.Removable || d.Bus == "usb") && d.Path != p.Disk
		out = append(out, disk{d, name, part("disk/" + legible(id)), guest})
	}
	return out
}

// DiskName returns what alarms call the disk with one of its names below /dev; empty: this host does not have it.
func (p *Probes) DiskName(name string) string {
	for _, d := range p.disks() {
		if d.Called(name) {
			return strings.TrimPrefix(string(d.id), "disk/")
		}
	}
	return ""
}

func (d *disk) String() string {
	if d.Serial == "" {
		return d.name
	}
	return d.name + " (" + d.Serial + ")"
}

// holds reports whether a device of the kernel is this disk or a partition of it.
func (d *disk) holds(device string) bool {
	rest, is := strings.CutPrefix(device, d.name)
	if rest == "" {
		return is
	}
	number, separated := strings.CutPrefix(rest, "p") // nvme0n1p2 is a partition of nvme0n1, nvme0n12 is not
	_, err := strconv.Atoi(number)
	return is && err == nil && separated == (strings.TrimRight(d.name, "0123456789") != d.name)
}

// disks looks whether disks are there, and how fast.
type disks struct {
	probes *Probes
	last   map[string]writes
}

// writes are counted by the kernel since boot (Linux: Documentation/block/stat.rst).
type writes struct{ count, took uint64 } // the latter in ms

// An average takes so many writes, or fewer that took as long as this.
const enoughWrites, enoughTime = 30, 10_000 // the latter in ms

func (l *disks) find(_ context.Context, f *finds) {
	t := tree(l.probes.Root)
	list := l.probes.disks()
	if c := f.config.Ceph; c != nil {
		f.missing(t, list, c.On(f.config.Hostname))
	}
	if l.probes.Contained {
		return
	}
	now := map[string]writes{}
	for _, d := range list {
		if d.guest {
			continue
		}
		w := t.writes(d.name)
		now[d.name] = w
		f.slow(&d, l.last[d.name], w)
	}
	l.last = now
}

// missing finds disks that the configuration names and that are not there. They keep the name that they had.
func (f *finds) missing(t tree, list []disk, wanted []spec.CephDisk) {
	for _, w := range wanted {
		if w.Gone {
			continue
		}
		to, err := filepath.EvalSymlinks(t.path(w.Path))
		if err == nil {
			for _, d := range list {
				if path.Base(to) == path.Base(d.Path) && f.Names[w.Path] != string(d.id) {
					f.Names[w.Path], f.changed = string(d.id), true
				}
			}
			continue
		}
		id := cmp.Or(f.Names[w.Path], "disk/"+legible(path.Base(w.Path)))
		f.add("disk-missing", part(id), "the host does not find disk "+w.Path)
	}
}

func (t tree) writes(name string) (w writes) {
	fields := strings.Fields(t.text("sys/block", name, "stat"))
	if len(fields) < 8 {
		return w
	}
	w.count, _ = strconv.ParseUint(fields[4], 10, 64)
	w.took, _ = strconv.ParseUint(fields[7], 10, 64)
	return w
}

// slow finds a disk whose writes take long. One that turns may take five times as long.
func (f *finds) slow(d *disk, before, now writes) {
	if before.count == 0 || now.count <= before.count || now.took < before.took ||
		now.count-before.count < enoughWrites && now.took-before.took < enoughTime {
		return
	}
	factor := 1.0
	if d.Rotational {
		factor = 5
	}
	average := float64(now.took-before.took) / float64(now.count-before.count)
	f.measure("disk-slow", d.id, average/factor, 10, func(shown float64) string {
		return fmt.Sprintf("disk %s takes about %.0f ms for a write", d, shown*factor)
	})
}
