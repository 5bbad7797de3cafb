package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/bytesize"
)

// checkBackupIntervals refuses a new interval for an item that each backup would read in full.
func checkBackupIntervals(items []store.DataItem, have, next *spec.SiteConfig) error {
	before := cmp.Or(have.DataBackup(), &spec.DataBackup{})
	after := cmp.Or(next.DataBackup(), &spec.DataBackup{})
	for pattern, text := range after.Every {
		if interval, _ := time.ParseDuration(text); next.Ceph == nil && spec.IsFrequent(interval) &&
			text != before.Every[pattern] {
			return api.Invalid.Errorf("cannot use backup.data.every: only Ceph tracks the changes of disks, so a " +
				"site without it reads them in full, once a day")
		}
	}
	for _, i := range items {
		interval := after.IntervalOf(i.Name, i.Key)
		if i.Untracked != "" && spec.IsFrequent(interval) && interval != before.IntervalOf(i.Name, i.Key) &&
			!after.Excludes(i.Name, i.Key) {
			return api.Invalid.Errorf("cannot use backup.data.every for %s: %s; use a narrower key, or add %[1]s: 24h",
				i.Name, i.Untracked)
		}
	}
	return nil
}

// backupChangeWarnings states the upload that a short interval causes, and the effect of a lock.
func backupChangeWarnings(items []store.DataItem, have, next *spec.SiteConfig) (warnings []string) {
	before := cmp.Or(have.DataBackup(), &spec.DataBackup{})
	after := cmp.Or(next.DataBackup(), &spec.DataBackup{})
	var refined []string
	var size int64
	for _, i := range items {
		if i.Coarse > 0 && spec.NeedsSmallChunks(after.IntervalOf(i.Name, i.Key)) &&
			!spec.NeedsSmallChunks(before.IntervalOf(i.Name, i.Key)) {
			refined = append(refined, i.Name)
			size += i.Coarse
		}
	}
	if len(refined) > 0 {
		warnings = append(warnings, fmt.Sprintf("The next backup sends all data of %s once more, in smaller chunks: "+
			"up to %s.", describeItems(refined), bytesize.Decimal(size)))
	}
	for _, pattern := range slices.Sorted(maps.Keys(after.Every)) {
		one := &spec.DataBackup{Every: map[string]string{pattern: after.Every[pattern]}}
		matches := func(i store.DataItem) bool { return one.IntervalOf(i.Name, i.Key) > 0 }
		if before.Every[pattern] == "" && len(items) > 0 && !slices.ContainsFunc(items, matches) {
			warnings = append(warnings, pattern+" in backup.data.every matches no disk of the last backup.")
		}
	}
	switch {
	case after.LockDays > before.LockDays:
		longest := after.Lock() + spec.LockMargin(after.Lock())
		warnings = append(warnings, fmt.Sprintf("Nobody can delete the objects of the backups for up to %d days, "+
			"not even the owner of the bucket.", (longest+spec.DailyInterval-1)/spec.DailyInterval))
	case after.LockDays == 0 && before.LockDays > 0:
		warnings = append(warnings, "When the present locks end, the site's access key can delete its backups.")
	}
	return warnings
}

func describeItems(names []string) string {
	if len(names) == 1 {
		return names[0]
	}
	return fmt.Sprintf("%d items, such as %s,", len(names), names[0])
}
