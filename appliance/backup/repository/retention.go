package repository

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/kopia/kopia/repo"
	"github.com/kopia/kopia/repo/maintenance"
	"github.com/kopia/kopia/repo/manifest"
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
			seen, newest = [3]map[string]bool{{}, {}, {}}, b.Time
		}
		kept = kept || newest.Sub(b.Time).Abs() < keep.Recent
		periods := [3]string{b.Time.Format(time.DateOnly), fmt.Sprint(b.Time.ISOWeek()), b.Time.Format("2006-01")}
		for rule, count := range [3]int{keep.Daily, keep.Weekly, keep.Monthly} {
			if !seen[rule][periods[rule]] && len(seen[rule]) < count {
				seen[rule][periods[rule]], kept = true, true
			}
		}
		if !kept {
			out = append(out, b)
		}
	}
	return out
}

// Prune deletes the expired backups, and runs kopia's full maintenance. That frees their space after some days, so that
// it cannot harm a backup in progress. It fails if the clock differs from the target's by more than five minutes, and
// once for each pack that the target has lost.
func (r *Repository) Prune(ctx context.Context, keep Retention) (err error) {
	defer wrap(&err, "prune backups")
	backups, err := r.List(ctx, "")
	if err := cmp.Or(err, r.clock.check()); err != nil {
		return err
	}
	err = r.write(ctx, func(ctx context.Context, w repo.DirectRepositoryWriter) error {
		for _, b := range keep.expired(backups) {
			if err := r.clock.deleteManifest(ctx, w, manifest.ID(b.ID)); err != nil {
				return err
			}
		}
		if owned, err := maintenance.HasParams(ctx, w); owned || err != nil {
			return err
		}
		params := maintenance.DefaultParams()
		params.Owner = w.ClientOptions().UsernameAtHost() // so that the program kopia leaves it to the site
		return maintenance.SetParams(ctx, w, &params)
	})
	if err != nil {
		return err
	}
	return cmp.Or(r.checkPacks(ctx), r.maintain(ctx))
}
