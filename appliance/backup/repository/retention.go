package repository

import (
	"fmt"
	"slices"
	"time"
)

// Retention selects the backups to keep of each item: the last one of that many days, weeks and months in UTC. Only
// periods with a backup count, so neither an outage nor a wrong clock expires more than one backup for each new one.
// A frequent backup counts only in a period without another, because those of one run fit together. The newest backup
// is always kept.
type Retention struct {
	Daily, Weekly, Monthly int
	Recent                 time.Duration // all but the frequent backups of this time before the newest are kept too
	Hourly                 time.Duration // the last backup of each hour is kept for this time, and all of the last one
}

// expired returns the backups to delete, given them in the order of [Repository.List].
func (keep Retention) expired(backups []*Backup, now time.Time) (out []*Backup) {
	for len(backups) > 0 {
		n := slices.IndexFunc(backups, func(b *Backup) bool { return b.Item != backups[0].Item })
		if n < 0 {
			n = len(backups)
		}
		kept := keep.periodic(backups[:n])
		for i, b := range backups[1:n] {
			newer := backups[i]
			age := now.Sub(b.Time).Abs()
			endsHour := !b.Time.Truncate(time.Hour).Equal(newer.Time.Truncate(time.Hour))
			isRecent := !b.Frequent && backups[0].Time.Sub(b.Time).Abs() < keep.Recent
			if !kept[b] && !isRecent && (age >= keep.Hourly || age >= time.Hour && !endsHour) {
				out = append(out, b)
			}
		}
		backups = backups[n:]
	}
	return out
}

// periodic returns the backups of one item that are kept for their days, weeks and months.
func (keep Retention) periodic(backups []*Backup) map[*Backup]bool {
	kept := map[*Backup]bool{}
	for rule, count := range []int{keep.Daily, keep.Weekly, keep.Monthly} {
		chosen := map[string]*Backup{}
		for _, b := range backups {
			periods := []string{b.Time.Format(time.DateOnly), fmt.Sprint(b.Time.ISOWeek()), b.Time.Format("2006-01")}
			period := periods[rule]
			other := chosen[period]
			if other == nil && len(chosen) < count || other != nil && other.Frequent && !b.Frequent {
				chosen[period] = b
			}
		}
		for _, b := range chosen {
			kept[b] = true
		}
	}
	return kept
}
