package config

import (
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// inventories returns a lookup of inventories by host ID.
func inventories(tx *store.Tx) func(string) *api.Inventory {
	return func(host string) *api.Inventory { return store.Inventories().Peek(tx, host) }
}

// diskWarnings lists the changes of Ceph's disks that are often mistakes. inventory returns that of the host with an
// ID, or nil.
func diskWarnings(hosts []member, inventory func(string) *api.Inventory, have, next *spec.Ceph) (warnings []string) {
	if next == nil {
		if have != nil {
			warnings = append(warnings, "This turns Ceph off: all volumes, files and objects become unavailable. "+
				"Their data stays on the disks.")
		}
		return warnings
	}
	var before []spec.CephDisk
	if have != nil {
		before = have.Disks
		warnings = cephHardwareWarnings(have, next)
		warnings = append(warnings, ineffectiveWarnings(hosts, inventory, have, next)...)
	}
	approved := func(d spec.CephDisk) bool {
		return d.Host == "" || slices.ContainsFunc(hosts, func(m member) bool { return m.Name == d.Host })
	}
	missing := func(d spec.CephDisk) bool {
		i := slices.IndexFunc(hosts, func(m member) bool { return m.Name == d.Host })
		if i < 0 {
			return false
		}
		found := inventory(hosts[i].ID)
		return found != nil &&
			!slices.ContainsFunc(found.Disks, func(disk api.Disk) bool { return disk.HasName(d.Path) })
	}
	warn := func(d spec.CephDisk, text string) {
		warnings = append(warnings, fmt.Sprint("Disk ", d.Path, ": ", text))
	}
	for _, d := range next.Disks {
		switch {
		case slices.Contains(before, d):
		case !approved(d):
			warn(d, "the site has no host "+d.Host+"; the entry has no effect until one is approved under that name.")
		case d.Gone:
			warn(d, "gone purges its OSD once the disk is disconnected, without moving its data first. "+
				"For a disk that works, set leave instead.")
		case missing(d):
			warn(d, "host "+d.Host+" has reported no such disk; see roost host show "+d.Host+".")
		}
	}
	for _, d := range before {
		kept := func(other spec.CephDisk) bool { return other.Host == d.Host && other.Path == d.Path }
		lost := missing(d) && !hasCluster(hosts) // as on a spare; no OSD remains to be removed
		if approved(d) && !d.Gone && !d.Leave && !slices.ContainsFunc(next.Disks, kept) && !lost {
			warn(d, "its OSD is not removed with the entry. Unless the disk has another path or host now, "+
				"keep the entry and set leave or gone.")
		}
	}
	return warnings
}

// hasCluster reports whether a host that is up has a monitor or OSDs. A spare has neither, and reports that only some
// time after its start.
func hasCluster(hosts []member) bool {
	return slices.ContainsFunc(hosts, func(h member) bool {
		return h.Monitor != nil && h.Availability != api.Offline && (h.Monitor.Exists || h.Monitor.HasOSDs)
	})
}
