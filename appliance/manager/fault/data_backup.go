package fault

import (
	"maps"
	"slices"
	"strings"

	"roost/appliance/spec"
)

// dataWithoutBackups reports a site that can have users' data and has no target for it. The manager of those backups
// does not, because release 0.3 would never clear an alarm of that source after a rollback.
func (f *collector) dataWithoutBackups() {
	site := f.facts.config
	if site == nil || site.DataBackup() != nil {
		return
	}
	var owners []string
	if site.Kubernetes != nil {
		owners = append(owners, "Kubernetes")
	}
	if site.OpenStack != nil {
		owners = append(owners, "OpenStack")
	}
	if site.Ceph != nil {
		owners = append(owners, "Ceph")
	}
	hasVolume := func(s spec.Service) bool { return s.Volume != "" }
	if slices.ContainsFunc(slices.Collect(maps.Values(site.Services)), hasVolume) {
		owners = append(owners, "service groups")
	}
	if len(owners) > 0 {
		f.add(fromRecords, "data-backup-missing", "site", nil,
			"backup.data is not set, so the data of "+strings.Join(owners, ", ")+" has no backups")
	}
}
