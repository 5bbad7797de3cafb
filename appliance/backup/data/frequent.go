package data

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// lateMargin is the time beyond twice its interval after which an item is late.
const lateMargin = 15 * time.Minute

// isDueAfter reports whether a new interval has begun since a time. The intervals count from the time at which the site
// got its target, so that they do not drift, and the sites of a fleet do not begin together.
func isDueAfter(last time.Time, interval time.Duration, origin, now time.Time) bool {
	elapsed := (now.Sub(origin)%interval + interval) % interval
	return last.Before(now.Add(-elapsed)) || last.After(now.Add(interval)) // or a clock went back
}

// needsFrequentRun reports whether an item may be due. A run that outlasts an interval is followed by only one more.
func needsFrequentRun(site *spec.SiteConfig, status *api.DataBackupStatus, now time.Time) bool {
	if site.Ceph == nil || !status.Created {
		return false
	}
	last := status.Run.Started
	if f := status.Frequent; f != nil && f.Started.After(last) && !f.Started.After(now) {
		last = f.Started
	}
	return slices.ContainsFunc(site.DataBackup().Intervals(), func(interval time.Duration) bool {
		return isDueAfter(last, interval, status.Since, now)
	})
}

// saveChanges saves the items that are due, and removes their former snapshots.
func (r *run) saveChanges(ctx context.Context) error {
	listed, err := r.listDisks(ctx)
	if err != nil {
		return err
	}
	q, err := r.newQueue(ctx, listed)
	if err != nil {
		return err
	}
	due := q.due(spec.DailyInterval)
	if err := q.save(ctx, due); err != nil || len(due) == 0 {
		return err
	}
	if err := r.op.CancelableStep(ctx, "removing obsolete snapshots"); err != nil {
		return err
	}
	keep := listed.sweep().Items
	if !listed.complete { // a blind sweep would remove the new snapshots
		keep = slices.AppendSeq(keep, maps.Keys(r.newestByKey()))
	}
	sweepErr := r.sweep(&worker.Sweep{Items: keep})
	if q.outdatesSite() {
		err = r.saveSiteWithImages(ctx)
	}
	return cmp.Or(err, sweepErr)
}

// cacheDir returns the directory in which frequent runs keep the repository's index.
func (m *Manager) cacheDir() string { return filepath.Join(m.config.Dir, "backup-index") }

// listDisks lists the sources that can have disks.
func (r *run) listDisks(ctx context.Context) (inventory, error) {
	return r.listSources(ctx, slices.DeleteFunc(sources(), func(s source) bool { return !spec.IsDiskKind(s.kinds[0]) }))
}

// outdatesSite reports whether the saved disks need a newer backup of the site, which they get hourly.
func (q *queue) outdatesSite() bool {
	runs := q.runs()
	isOld := len(runs) == 0 || isDueAfter(runs[0].Time, spec.DefaultInterval, q.status.Since, time.Now())
	return isOld && slices.ContainsFunc(q.entries, func(e *entry) bool { return !e.saved.IsZero() })
}

// saveSiteWithImages saves the site's own backup, and first the registry, without whose images its pods cannot run.
func (r *run) saveSiteWithImages(ctx context.Context) error {
	listed, err := r.listSources(ctx, sources())
	for _, i := range listed.items {
		if err == nil && i.kind == spec.DataRegistry && i.save != nil {
			err = r.attempt(ctx, "saving", i.String(), func() error { return i.save(ctx) })
		}
	}
	if err != nil {
		return err
	}
	return r.attempt(ctx, "saving", "the site", func() error { return r.saveSite(ctx, new(listed.sweep())) })
}

// lateness describes the items whose backups are less frequent than their intervals, or returns "".
func lateness(settings *spec.DataBackup, items []store.DataItem, now time.Time) string {
	var texts []string
	for _, i := range items {
		asked := settings.IntervalOf(i.Name, i.Key)
		interval := cmp.Or(asked, spec.DefaultInterval)
		switch {
		case !spec.IsFrequent(interval) || settings.Excludes(i.Name, i.Key):
		case i.Untracked != "" && asked != 0:
			texts = append(texts, fmt.Sprintf("%s is saved only daily: %s", i.Name, i.Untracked))
		case i.Untracked == "" && i.Reread && interval < rereadInterval:
			texts = append(texts, fmt.Sprintf("%s is saved only every %.0f hours: its last two backups have read it "+
				"in full, as they do if Ceph is more than 80 %% full, or if it cannot be frozen", i.Name,
				rereadInterval.Hours()))
		case i.Untracked == "" && now.Sub(i.Saved) > 2*interval+lateMargin:
			texts = append(texts, fmt.Sprintf("%s has had no backup since %s, but needs one every %.0f minutes", i.Name,
				i.Saved.UTC().Format("2006-01-02 15:04 MST"), interval.Minutes()))
		}
	}
	if len(texts) > 1 {
		return fmt.Sprintf("%d items are late; %s", len(texts), texts[0])
	}
	return append(texts, "")[0]
}
