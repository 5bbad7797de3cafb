package config

import (
	"fmt"
	"slices"

	"roost/appliance/spec"
)

// diskWarnings lists the changes of Ceph's disks that are often mistakes.
func diskWarnings(hosts []member, have, next *spec.Ceph) (warnings []string) {
	if next == nil {
		return nil
	}
	var before []spec.CephDisk
	if have != nil {
		before = have.Disks
	}
	approved := func(d spec.CephDisk) bool {
		return d.Host == "" || slices.ContainsFunc(hosts, func(m member) bool { return m.Name == d.Host })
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
		}
	}
	for _, d := range before {
		kept := func(other spec.CephDisk) bool { return other.Host == d.Host && other.Path == d.Path }
		if approved(d) && !d.Gone && !d.Leave && !slices.ContainsFunc(next.Disks, kept) {
			warn(d, "its OSD is not removed with the entry. Unless the disk has another path or host now, "+
				"keep the entry and set leave or gone.")
		}
	}
	return warnings
}
