package repository

import (
	"fmt"
	"time"
)

// Retention selects the backups to keep of each item: the last one of that many days, weeks and months in UTC. Only
// periods with a backup count, so neither an outage nor a wrong clock expires more than one backup for each new one.
// The newest backup is always kept.
type Retention struct {
	Daily, Weekly, Monthly int
	Recent                 time.Duration // all backups of this time before the newest are kept too
}

// expired returns the backups to delete, given them in the order of [Repository.List].
func (keep Retention) expired(backups []*Backup) (out []*Backup) {
	var seen [3]map[string]bool
	var newest time.Time
	for i, b := range backups {
		kept := i == 0 || b.Item != backups[i-1].Item
		if kept {
			seen = [3]map[string]bool{{}, {}, {}}
			newest = b.Time
		}
		kept = kept || newest.Sub(b.Time).Abs() < keep.Recent
		periods := [3]string{b.Time.Format(time.DateOnly), fmt.Sprint(b.Time.ISOWeek()), b.Time.Format("2006-01")}
		for rule, count := range [3]int{keep.Daily, keep.Weekly, keep.Monthly} {
			if !seen[rule][periods[rule]] && len(seen[rule]) < count {
				seen[rule][periods[rule]] = true
				kept = true
			}
		}
		if !kept {
			out = append(out, b)
		}
	}
	return out
}
