package config

import (
	"slices"
	"strings"

	"roost/appliance/spec"
)

// backupWarnings asks for a target if a change leaves more data without backups than before, as when it enables a
// component. An operator who has disabled the alarm for that has declined already.
func backupWarnings(have, next *spec.SiteConfig) []string {
	if next.SavesData() || next.Alarms["data-backup-missing"].Off != "" {
		return nil
	}
	owners := next.DataOwners()
	if !have.SavesData() {
		owners = slices.DeleteFunc(owners, func(name string) bool { return slices.Contains(have.DataOwners(), name) })
	}
	if len(owners) == 0 {
		return nil
	}
	return []string{
		"The data of " + strings.Join(owners, ", ") + " will have no backups; add a target with roost backup setup.",
	}
}
