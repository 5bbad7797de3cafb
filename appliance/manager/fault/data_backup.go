package fault

import (
	"slices"
	"strings"

	"roost/appliance/api"
)

// dataWithoutBackups reports a site that can have users' data and makes no backups of it.
func (f *collector) dataWithoutBackups() {
	const kind = "data-backup-missing"
	site := f.facts.config
	if site == nil || site.SavesData() {
		return
	}
	owners := site.DataOwners()
	if slices.ContainsFunc(f.facts.Hosts, hasDirectories) {
		owners = append(owners, "services on the hosts' disks")
	}
	if len(owners) == 0 {
		return
	}
	data := "the data of " + strings.Join(owners, ", ")
	if site.DataBackup() == nil {
		f.add(fromRecords, kind, "site", nil, "backup.data is not set, so "+data+" has no backups")
		return
	}
	text := "backup.data is read-only, as in a drill, so " + data + " gets no new backups"
	c := f.add(fromRecords, kind, "site", nil, text)
	c.Next = "" // a drill must not write to the target of the running site
}

// hasDirectories reports whether the recipe of a host declares state or data that needs backups.
func hasDirectories(h *api.Host) bool {
	return slices.ContainsFunc(h.Supports, func(s string) bool { return strings.HasPrefix(s, api.DirectoryFeature) })
}
