package data

import (
	"cmp"
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// hasNewLock reports whether no run has begun with the present setting lockDays.
func hasNewLock(settings *spec.DataBackup, lock *api.DataBackupLock) bool {
	return settings.LockDays > 0 && (lock == nil || lock.Days != settings.LockDays)
}

// needsExtension reports whether the locks may fall below their period before the next daily run.
func needsExtension(settings *spec.DataBackup, lock *api.DataBackupLock, now time.Time) bool {
	const untilNextRun = 30 * time.Hour
	return settings.LockDays > 0 && (hasNewLock(settings, lock) || lock.Failure != "" ||
		now.Sub(lock.Extended).Abs() >= spec.LockMargin(settings.Lock())-untilNextRun)
}

// extendLocks extends the locks if that is due. A failure has its own alarm, and does not end the run.
func (r *run) extendLocks(ctx context.Context) error {
	settings := r.site.DataBackup()
	status, err := r.Status(ctx)
	if err != nil || !needsExtension(settings, status.Lock, time.Now()) {
		return err
	}
	return r.attempt(ctx, "extending", "the locks", func() error {
		response, failure := r.worker.Call(worker.Request{ExtendLocks: true})
		err := r.update(ctx, func(tx *store.Tx, status *api.DataBackupStatus, _ *api.BackupJob) {
			if hasNewLock(settings, status.Lock) {
				status.Lock = &api.DataBackupLock{Days: settings.LockDays}
			}
			if failure != nil {
				status.Lock.Failure = api.Sanitize(failure.Error(), maxError)
			} else {
				status.Lock = &api.DataBackupLock{Days: settings.LockDays, Extended: tx.Now(), Until: response.Until}
			}
		})
		return cmp.Or(failure, err)
	})
}

// lockProblem describes locks that protect the backups for less than they should, or returns "". lock may be nil.
func lockProblem(settings *spec.DataBackup, lock *api.DataBackupLock, now time.Time) string {
	switch {
	case lock == nil:
		return ""
	case lock.Failure != "":
		return lock.Failure
	case !lock.Until.IsZero() && lock.Until.Sub(now) < settings.Lock()*3/4:
		end := lock.Until.UTC().Format(time.DateOnly)
		return "the locks of the backups end on " + end + ", and no run has extended them"
	}
	return ""
}
