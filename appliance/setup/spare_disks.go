package setup

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/systemdisk"
	"roost/appliance/spec"
)

// DiskChoice is an operator's choice of a spare's disks. The zero value selects blank ones by their size.
type DiskChoice struct {
	System string
	Ceph   []string // disks in the order of ceph.disks
	Wipe   bool     // the disks in Ceph may contain data
	Former string   // the former machine's system disk
}

// MapDisks returns the system disk of this machine, and the Ceph settings of a former one with the disks of this one.
func (m *Machine) MapDisks(c *spec.Config, former *api.Inventory, choice DiskChoice) (string, *spec.Ceph, error) {
	var old []spec.CephDisk
	ceph := *cmp.Or(c.Ceph, &spec.Ceph{})
	was := func(d spec.CephDisk) *api.Disk {
		return cmp.Or((&Machine{Enrollment: api.Enrollment{Inventory: *former}}).Disk(d.Path), &api.Disk{})
	}
	for _, d := range ceph.On(c.Hostname) {
		if d.Gone || d.Leave {
			continue
		}
		if d.Class == "" && (ceph.DeviceClass != "" || len(ceph.PoolClasses) > 0) { // pools depend on the former class
			d.Class = map[bool]string{true: "hdd", false: "ssd"}[was(d).Rotational]
		}
		old = append(old, d)
	}
	if len(old) == 0 && len(choice.Ceph) > 0 {
		return "", nil, errors.New("cannot use --ceph: the old host had no disks for Ceph")
	}
	ceph.Disks = nil
	free := slices.Clone(m.Enrollment.Inventory.Disks)
	take := func(d spec.CephDisk, i int) {
		d.Wipe = len(m.Contents[free[i].Path]) > 0
		if d.Wipe || !free[i].HasName(d.Path) {
			d.Path = cmp.Or(free[i].ID, free[i].Path)
			d.Host = c.Hostname
		}
		ceph.Disks = append(ceph.Disks, d)
		free = slices.Delete(free, i, i+1)
	}
	for n, name := range choice.Ceph {
		i := slices.IndexFunc(free, func(d api.Disk) bool { return name != "" && d.HasName(name) && !d.ReadOnly })
		if i < 0 || choice.System != "" && free[i].HasName(choice.System) {
			return "", nil, fmt.Errorf("cannot use %s for Ceph: it is missing, read-only or named twice", name)
		}
		if contents := m.Contents[free[i].Path]; len(contents) > 0 && !choice.Wipe {
			return "", nil, fmt.Errorf("cannot use %s for Ceph: it holds %s; add --wipe to erase it", name,
				strings.Join(contents, "; "))
		}
		take(old[min(n, len(old)-1)], i)
	}
	system, err := m.chooseSystem(free, choice, former)
	if err != nil || c.Ceph == nil {
		return system, nil, err
	}
	if len(choice.Ceph) > 0 {
		return system, &ceph, nil
	}
	free = slices.DeleteFunc(free, func(d api.Disk) bool {
		return d.HasName(system) || len(m.Contents[d.Path]) > 0 || d.ReadOnly || d.Remote() || d.Bus == "usb"
	})
	slices.SortStableFunc(free, func(a, b api.Disk) int { return cmp.Compare(a.Size, b.Size) })
	for _, d := range old {
		need := was(d).Size / 10 * 9 // disks of one nominal size differ, as 480 and 512 GB do
		i := slices.IndexFunc(free, func(disk api.Disk) bool { return disk.Size >= need })
		if i < 0 {
			return "", nil, fmt.Errorf("cannot replace Ceph's disk %s: the machine has no further blank disk of %d GiB; "+
				"add one, or choose the disks with --ceph and --disk", d.Path, was(d).Size>>30)
		}
		take(d, i)
	}
	return system, &ceph, nil
}

// chooseSystem prefers a disk of about the former size, because the smallest one may be meant for Ceph.
func (m *Machine) chooseSystem(free []api.Disk, choice DiskChoice, former *api.Inventory) (string, error) {
	if alike := SimilarDisks(free, former, choice.Former); len(alike) > 0 {
		disk, err := systemdisk.Choose(&api.Inventory{Disks: alike}, &spec.Config{}, choice.System, m.Needs.Disk)
		if err == nil {
			return disk, nil
		}
	}
	return systemdisk.Choose(&api.Inventory{Disks: free}, &spec.Config{}, choice.System, m.Needs.Disk)
}

// SimilarDisks returns the disks that have about the size of the disk with a name in a former machine.
func SimilarDisks(disks []api.Disk, former *api.Inventory, name string) []api.Disk {
	i := slices.IndexFunc(former.Disks, func(d api.Disk) bool { return d.HasName(name) })
	if i < 0 || name == "" {
		return nil
	}
	size := former.Disks[i].Size
	return slices.DeleteFunc(slices.Clone(disks), func(d api.Disk) bool {
		return max(d.Size-size, size-d.Size) > size/10
	})
}
