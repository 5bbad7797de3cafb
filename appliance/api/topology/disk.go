package topology

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"roost/appliance/api"
)

// Disk is a disk with its alarms. One that only an alarm names, because it is missing or behind a RAID controller, has
// no path.
type Disk struct {
	api.Disk
	Name   string      `json:"name"` // the path, or the name in the alarm
	NUMA   int         `json:"numa"`
	UsedBy []string    `json:"usedBy,omitempty"` // system, ceph
	Alarms []api.Alarm `json:"alarms,omitempty"` // active ones, the most severe first
}

var (
	// byPath matches the PCI address in a name that udev derives from the hardware path.
	byPath = regexp.MustCompile(`^/dev/disk/by-path/(?:.*-)?pci-([0-9a-f]+:[0-9a-f:]+\.[0-7])`)
	// partition matches the kernel name of a partition, such as sda1 or nvme0n1p1.
	partition = regexp.MustCompile(`^(?:(.*[0-9])p|([a-z]+))[0-9]+$`)
)

func (t *Topology) addDisks(r Records, devices map[string]*Device) {
	t.Disks = []Disk{}
	for _, reported := range r.Inventory.Disks {
		d := Disk{Disk: reported, Name: reported.Path, NUMA: t.nodeOf(NoNode), UsedBy: diskUsers(r, &reported)}
		for _, name := range append([]string{d.ID}, d.Names...) {
			if found := byPath.FindStringSubmatch(name); found != nil && devices[found[1]] != nil {
				controller := devices[found[1]]
				d.NUMA = controller.NUMA
				controller.UsedBy = append(controller.UsedBy, d.Path)
				break
			}
		}
		t.Disks = append(t.Disks, d)
	}
	alarms := slices.Clone(r.Alarms)
	slices.SortStableFunc(alarms, func(a, b api.Alarm) int { return cmp.Compare(b.Severity.Rank(), a.Severity.Rank()) })
	for _, a := range alarms {
		if name, ok := strings.CutPrefix(a.Entity, "host/"+r.Host.ID+"/disk/"); ok && a.State == api.Active {
			d := t.diskNamed(name)
			d.Alarms = append(d.Alarms, a)
		}
	}
}

func diskUsers(r Records, d *api.Disk) (users []string) {
	if r.Host.Disk != "" && d.HasName(r.Host.Disk) {
		users = append(users, "system")
	}
	if ceph := r.Config.Ceph; ceph != nil {
		for _, osd := range ceph.On(r.Host.Name) {
			if d.HasName(osd.Path) && !osd.Gone {
				return append(users, "ceph")
			}
		}
	}
	return users
}

// diskNamed returns the disk that an alarm names by its serial number, WWN or kernel name, or by one of its partitions.
// It adds a disk that the inventory does not have.
func (t *Topology) diskNamed(name string) *Disk {
	for _, name := range []string{name, partition.ReplaceAllString(name, "$1$2")} {
		for i, d := range t.Disks {
			names := []string{d.Serial, d.WWN, strings.TrimPrefix(d.Name, "/dev/")}
			if slices.ContainsFunc(names, func(own string) bool { return inEntity(own) == name }) {
				return &t.Disks[i]
			}
		}
	}
	t.Disks = append(t.Disks, Disk{Name: name, NUMA: t.nodeOf(NoNode)})
	return &t.Disks[len(t.Disks)-1]
}

// inEntity returns a name as the probes of a host write it in the entity of an alarm.
func inEntity(name string) string {
	return strings.Map(func(r rune) rune {
		if r == '/' || r <= ' ' || r > '~' {
			return '-'
		}
		return r
	}, strings.TrimSpace(name))
}
