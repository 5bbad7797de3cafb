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
	"roost/appliance/linux/inventory"
	"roost/appliance/spec"
)

// DiskError is a problem that the kernel reports for a disk, or for the file system on a partition.
type DiskError struct {
	Device  string // device name without /dev/
	Problem string
}

// DiskErrors returns file systems with errors and disks that the kernel took offline (Linux:
// Documentation/ABI/testing/sysfs-fs-ext4, drivers/scsi/scsi_sysfs.c). Volumes of pods and VMs are omitted.
func DiskErrors(root string) (out []DiskError) {
	t := tree(root)
	for _, file := range t.glob("sys/fs/ext4/*/errors_count") {
		if n := t.text(file); n != "" && n != "0" {
			out = append(out, DiskError{path.Base(path.Dir(file)), "its file system has errors"})
		}
	}
	for _, file := range t.glob("sys/block/*/device/state") {
		if state := t.text(file); state == "offline" || state == "transport-offline" || state == "dead" {
			out = append(out, DiskError{strings.Split(file, "/")[2], "it does not respond: " + state})
		}
	}
	return slices.DeleteFunc(out, func(t DiskError) bool { return !inventory.OnDisk(root, t.Device) })
}

// disk is a disk of this host.
type disk struct {
	api.Disk
	name      string // kernel name
	id        part
	removable bool // a USB stick or memory card, which users may remove at any time
}

// disks returns the disks of this host. The boot disk never counts as removable.
func (p *Probes) disks() (out []disk) {
	hardware, err := p.Hardware()
	if err != nil {
		return nil
	}
	for _, d := range hardware.Disks {
		name := strings.ReplaceAll(strings.TrimPrefix(d.Path, "/dev/"), "/", "!")
		id := cmp.Or(d.Serial, d.WWN, name)
		sameSerial := func(o api.Disk) bool { return o.Path != d.Path && o.Serial == d.Serial }
		if slices.ContainsFunc(hardware.Disks, sameSerial) {
			id = cmp.Or(d.WWN, name) // RAID volumes share the serial number of their controller
		}
		removable := (d.Removable || d.Bus == "usb") && d.Path != p.Disk
		out = append(out, disk{d, name, part("disk/" + sanitize(id)), removable})
	}
	return out
}

// DiskName returns the name that alarms use for the disk with the given path below /dev, or "" if there is no such
// disk.
func (p *Probes) DiskName(name string) string {
	for _, d := range p.disks() {
		if d.HasName(name) {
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

// contains reports whether a kernel device is this disk or one of its partitions.
func (d *disk) contains(device string) bool {
	rest, is := strings.CutPrefix(device, d.name)
	if rest == "" {
		return is
	}
	number, separated := strings.CutPrefix(rest, "p") // nvme0n1p2 is a partition of nvme0n1, nvme0n12 is not
	_, err := strconv.Atoi(number)
	return is && err == nil && separated == (strings.TrimRight(d.name, "0123456789") != d.name)
}

// diskProbe checks for missing and slow disks.
type diskProbe struct {
	probes *Probes
	last   map[string]writes
}

// writes holds the kernel's write counters since boot (Linux: Documentation/block/stat.rst).
type writes struct{ count, took uint64 } // took is in milliseconds

// An average is computed only from at least minWrites writes, or from writes that took at least minWriteTime ms.
const minWrites, minWriteTime = 30, 10_000

func (l *diskProbe) check(_ context.Context, f *result) {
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
		if d.removable {
			continue
		}
		w := t.writes(d.name)
		now[d.name] = w
		f.slow(&d, l.last[d.name], w)
	}
	l.last = now
}

// missing reports configured disks that are absent. Their alarms use the name that the disk last had.
func (f *result) missing(t tree, list []disk, wanted []spec.CephDisk) {
	for _, w := range wanted {
		if w.Gone {
			continue
		}
		to, err := filepath.EvalSymlinks(t.path(w.Path))
		if err == nil {
			for _, d := range list {
				if path.Base(to) == path.Base(d.Path) && f.Names[w.Path] != string(d.id) {
					f.Names[w.Path] = string(d.id)
					f.changed = true
				}
			}
			continue
		}
		id := cmp.Or(f.Names[w.Path], "disk/"+sanitize(path.Base(w.Path)))
		f.add("disk-missing", part(id), "disk "+w.Path+" is missing")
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

// slow reports a disk with high write latency. The threshold is five times higher for rotational disks.
func (f *result) slow(d *disk, before, now writes) {
	if before.count == 0 || now.count <= before.count || now.took < before.took ||
		now.count-before.count < minWrites && now.took-before.took < minWriteTime {
		return
	}
	factor := 1.0
	if d.Rotational {
		factor = 5
	}
	average := float64(now.took-before.took) / float64(now.count-before.count)
	f.measure("disk-slow", d.id, average/factor, 10, func(shown float64) string {
		return fmt.Sprintf("disk %s takes about %.0f ms per write", d, shown*factor)
	})
}
