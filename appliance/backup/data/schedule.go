package data

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	firstPause   = 10 * time.Minute // pause after a run that was incomplete
	retryPause   = 45 * time.Minute // pause after a repetition that was incomplete too
	maxAge       = 48 * time.Hour   // maximum age of the last complete run
	testInterval = 7 * 24 * time.Hour
	tick         = 15 * time.Second // precision of the schedule
	scheduler    = "manager/backup"
)

// Run starts the scheduled jobs, runs all jobs, and reports the alarms, while this controller is active.
func (m *Manager) Run(ctx context.Context) error {
	epoch, err := m.config.Store.Epoch(ctx)
	if err != nil {
		return nil // another controller is active already
	}
	m.activated = time.Now()
	var group sync.WaitGroup
	defer group.Wait()
	defer m.closeBrowser()
	var current *run
	stop := func() {}
	kinds := []string{kind, restoreKind, "siteconfig", "placement", "fleet"}
	m.config.Store.Follow(ctx, kinds, 0, tick, func(context.Context) {
		next, err := m.reconcile(ctx, epoch)
		if err != nil || next != nil && current != nil && next.job.ID == current.job.ID &&
			(next.action == ActionRestore || reflect.DeepEqual(next.site.DataBackup(), current.site.DataBackup())) {
			return // after an error, another controller takes over, or the next call succeeds
		}
		stop() // a job starts again with changed settings
		group.Wait()
		current = next
		if next == nil {
			return
		}
		var job context.Context
		job, stop = context.WithCancel(ctx)
		group.Go(func() { next.execute(job) })
	})
	stop()
	return nil
}

// reconcile records a run that is due and the alarms, and returns the work to do now, if there is any.
func (m *Manager) reconcile(ctx context.Context, epoch int64) (next *run, err error) {
	changed := false
	step := func(tx *store.Tx) error {
		m.dropOutdated(tx, epoch)
		next = m.step(tx)
		changed = tx.Changed()
		return nil
	}
	if err := m.config.Store.View(ctx, step); err != nil || !changed {
		return next, err
	}
	_, err = m.config.Store.Update(ctx, step)
	return next, err
}

func (m *Manager) step(tx *store.Tx) *run {
	revision := m.config.Site(tx)
	stored := store.DataBackups().Get(tx, kind)
	if revision == nil {
		return nil
	}
	r := &run{Manager: m, site: revision.Config, placement: store.Placement(tx)}
	_, status, err := m.load(tx)
	if err != nil {
		status = &api.DataBackupStatus{}
		tx.Reconcile(kind, "site", nil)
	} else {
		m.schedule(tx, r.site, status)
		if !reflect.DeepEqual(status, stored) {
			store.DataBackups().PutAs(tx, kind, status)
		}
		rememberRecovery(tx, status)
		tx.Reconcile(kind, "site", conditions(r.site, status, store.DataItemsOf(tx), waitReason(tx), tx.Now()))
	}
	// A job that was canceled keeps its turn until it has cleaned up.
	if job, action := firstJob(tx, status, func(job *api.BackupJob) bool { return job.CleaningUp }); job != nil {
		r.job = *job
		r.action = action
		return r
	}
	switch job, action := next(tx, status); {
	case action != ActionRestore && m.config.Check(tx) != nil:
	case job != nil:
		r.job = *job
		r.action = action
		return r
	case err != nil && stored != nil && stored.ReadOnly:
		store.DataBackups().Delete(tx, kind)
	case err != nil && stored != nil:
		return r // it removes the snapshots
	}
	return nil
}

// schedule adds a job that is due. It ends a run that would save an empty site, such as one in a restored store.
func (m *Manager) schedule(tx *store.Tx, site *spec.SiteConfig, status *api.DataBackupStatus) {
	zone, err := time.LoadLocation(site.TimeZone)
	if err != nil {
		zone = time.UTC
	}
	by := store.Actor{Name: scheduler}
	switch job, action := next(tx, status); {
	case store.AwaitsData(tx):
		if status.Run != nil && status.Run.State == api.Running {
			status.Run = nil
		}
		status.Frequent = nil
	case job != nil && action != ActionVerify || status.ReadOnly:
	case hasNewLock(site.DataBackup(), status.Lock):
		status.Lock = &api.DataBackupLock{Days: site.DataBackup().LockDays}
		m.addJob(tx, status, by, ActionRun, "")
	case isDue(site.DataBackup(), status, tx.Now().In(zone)):
		m.addJob(tx, status, by, ActionRun, "")
	case job != nil && !status.Run.Completes.IsZero(): // an item that keeps failing must not starve a verification
	case needsRepetition(status, tx.Now()):
		since := savedSince(status.Run)
		repetition := m.addJob(tx, status, by, ActionRun, "")
		repetition.Completes = since
	case job != nil:
	case status.Run.Succeeded > 0 && tx.Now().Sub(cmp.Or(status.Tested, status.Since)).Abs() >= testInterval:
		test := m.addJob(tx, status, by, ActionVerify, "")
		test.Sample = status.VerifyFailure == "" // a sample must not clear the alarm of a failure
		status.Tested = tx.Now()
	case needsFrequentRun(site, status, tx.Now()):
		m.addJob(tx, status, by, ActionFrequent, "")
	}
}

// isDue reports whether a run must start. The first one starts at once, so that the operator sees whether it works.
func isDue(settings *spec.DataBackup, status *api.DataBackupStatus, now time.Time) bool {
	last := status.Run
	return last == nil || savedSince(last).Before(settings.LastStart(now)) || last.Started.After(now.Add(time.Hour))
}

// needsRepetition reports whether it is time to save the items that a run has failed on, or has not reached.
func needsRepetition(status *api.DataBackupStatus, now time.Time) bool {
	last := status.Run
	if last.Failed == 0 && last.Error == status.PruneFailure { // all items are saved
		return false
	}
	pause := retryPause
	if last.Completes.IsZero() {
		pause = firstPause
	}
	return last.State == api.Failed && last.ErrorCode != api.CodeCanceled && now.Sub(last.Ended) >= pause
}

// savedSince returns the time since which each item has a backup, once a run is complete.
func savedSince(run *api.BackupJob) time.Time { return cmp.Or(run.Completes, run.Started) }

// conditions returns the alarms of a site that has the setting, given its [waitReason].
func conditions(
	site *spec.SiteConfig, status *api.DataBackupStatus, items []store.DataItem, waiting string, now time.Time,
) (out []api.Condition) {
	add := func(id, text string) {
		k, _ := catalogue.Of(site.Alarms, id)
		out = append(out, api.Condition{
			Kind: id, Entity: "site", Severity: api.Severity(k.Severity), Text: text, Next: k.Remedy[0].Run,
		})
	}
	const failed = "data-backup-failed"
	switch last := cmp.Or(status.Complete, status.Since); {
	case waiting != "":
		add("data-restore-needed", waiting)
	case status.Failure != "":
		add(failed, "the last backup of data has failed: "+status.Failure)
	case now.Sub(last) > maxAge && !status.ReadOnly:
		add(failed, "no backup of data has completed since "+last.UTC().Format(time.DateOnly))
	case status.VerifyFailure != "":
		add(failed, "the last verification of the backups has failed: "+status.VerifyFailure)
	}
	if text := lateness(site.DataBackup(), items, now); text != "" && waiting == "" && !status.ReadOnly {
		add("data-backup-late", text)
	}
	if text := lockProblem(site.DataBackup(), status.Lock, now); text != "" {
		add("data-backup-lock", text)
	}
	if len(status.Unsaved) > 0 {
		add("data-backup-incomplete", "backups do not contain "+strings.Join(status.Unsaved, ", "))
	}
	return out
}

// reason returns the first failure of a job, or "".
func reason(job *api.BackupJob) string {
	switch {
	case job.Failed == 0 && job.Error == "" && len(job.Missing) > 0:
		first := job.Missing[0]
		return fmt.Sprintf("%d did not come back, such as %s: %s", job.MissingCount, first.Item, first.Reason)
	case job.Failed > 1:
		return fmt.Sprintf("%d items, such as %s", job.Failed, job.Failures[0])
	case job.Failed == 1:
		return job.Failures[0]
	}
	return job.Error
}
