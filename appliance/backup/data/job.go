package data

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/operation"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/sleep"
)

const (
	maxListed   = 10 // failures and notes of a job, and items that are not saved
	maxMissing  = 200
	stepOpening = "opening the target" // frozen: release 0.4 compares it
)

// run is the execution of a job.
type run struct {
	*Manager
	job       api.BackupJob // the job as it was recorded
	action    string        // empty: the setting was removed, and there is no job
	op        *operation.Handle
	site      *spec.SiteConfig
	placement *api.Placement
	worker    Worker
	backups   api.DataBackups // backups at the start
	item      string          // item of the current attempt

	supervisor *supervisor // the worker of a job
}

// execute runs a job and records its end. If ctx ends first, the job remains to be run.
func (r *run) execute(ctx context.Context) {
	if r.action == "" {
		for err := r.retire(ctx); err != nil && ctx.Err() == nil; err = r.retire(ctx) {
			r.config.Log.Warn("cannot remove the snapshots of backups", "error", err)
			pause := retryPause
			if r.awaitsData(ctx) { // the workloads wait until it has succeeded
				pause = r.waits.removal
			}
			sleep.For(ctx, pause)
		}
		return
	}
	r.runners[r.action].Execute(ctx, r.job.ID, func(ctx context.Context, op *operation.Handle) error {
		r.op = op
		failure := r.work(ctx)
		return cmp.Or(op.Err(), failure)
	})
}

// change changes the job and the status, if the job is still the one to run.
func (r *run) change(tx *store.Tx, do func(*store.Tx, *api.DataBackupStatus, *api.BackupJob)) {
	stored := store.DataBackups().Get(tx, kind)
	status := cmp.Or(stored, &api.DataBackupStatus{}) // a restore from another site needs none
	job, action := next(tx, status)
	if job == nil || job.ID != r.job.ID {
		return
	}
	do(tx, status, job)
	if action == ActionRestore {
		restores().PutAs(tx, job.ID, job)
	}
	if stored != nil {
		store.DataBackups().PutAs(tx, kind, status)
	}
}

// update records results of the job. Only the active controller can, so one that was replaced stops here.
func (r *run) update(ctx context.Context, do func(*store.Tx, *api.DataBackupStatus, *api.BackupJob)) error {
	_, err := r.config.Store.Update(ctx, func(tx *store.Tx) error {
		r.change(tx, do)
		return ctx.Err()
	})
	return err
}

func (r *run) note(ctx context.Context, text string) error {
	return r.update(ctx, func(_ *store.Tx, _ *api.DataBackupStatus, job *api.BackupJob) {
		if len(job.Notes) < maxListed {
			job.Notes = append(job.Notes, api.Sanitize(text, maxError))
		}
	})
}

// reportMissing records that a restore has not brought something back. The job then fails, but continues.
func (r *run) reportMissing(ctx context.Context, item, reason string) error {
	return r.update(ctx, func(_ *store.Tx, _ *api.DataBackupStatus, job *api.BackupJob) {
		addMissing(job, item, reason)
	})
}

func addMissing(job *api.BackupJob, item, reason string) {
	entry := api.MissingItem{Item: api.Sanitize(item, maxError), Reason: api.Sanitize(reason, maxError)}
	if slices.Contains(job.Missing, entry) { // a step may run twice
		return
	}
	job.MissingCount++
	if len(job.Missing) < maxMissing {
		job.Missing = append(job.Missing, entry)
	}
}

// attempt runs the step for one item, and records its result. It repeats the step once if backupd or its client of
// Ceph has crashed. It returns only errors that end the job.
func (r *run) attempt(ctx context.Context, verb, item string, step func() error) error {
	if err := r.op.CancelableStep(ctx, verb+" "+item); err != nil {
		return err
	}
	r.item = item
	failure := step()
	// A worker that responds has undone its change, or describes the state in its error.
	interrupted := r.supervisor.crashed || r.supervisor.stalled || len(r.job.Unfinished) > 0
	if failure != nil && r.supervisor.crashed && ctx.Err() == nil {
		r.config.Log.Warn("restarting backupd", "item", item, "error", failure)
		if err := r.op.CancelableStep(ctx, verb+" "+item); err != nil {
			return err
		}
		if _, err := r.supervisor.restart(ctx); err != nil {
			return err
		}
		failure = step()
	}
	if failure == nil && r.job.Restore != nil && !r.job.Restore.All { // nothing is left to cancel
		if err := r.op.Step(ctx, "finishing"); err != nil {
			return err
		}
	}
	err := r.update(ctx, func(_ *store.Tx, _ *api.DataBackupStatus, job *api.BackupJob) {
		result := failure
		if state := takeUnfinished(job, item); state != "" && failure != nil && interrupted {
			result = fmt.Errorf("%w; %s", failure, state)
		}
		count(job, item, result)
	})
	// The item may have ended in a step that cannot be canceled. That lasts only if nothing is left to do.
	if err == nil && (failure != nil || r.job.Restore != nil && r.job.Restore.All) {
		err = r.op.CancelableStep(ctx, verb+" "+item)
	}
	if err != nil {
		return err
	}
	return r.supervisor.afterStep(ctx, failure)
}

// count adds the result of an item to a job.
func count(job *api.BackupJob, item string, failure error) {
	if failure == nil {
		job.Succeeded++
		return
	}
	job.Failed++
	if job.Failed <= maxListed {
		job.Failures = append(job.Failures, api.Sanitize(item+": "+failure.Error(), maxError))
	}
	if job.Restore != nil && job.Restore.All {
		addMissing(job, item, failure.Error())
	}
}

func (r *run) work(ctx context.Context) (err error) {
	if err := r.op.CancelableStep(ctx, stepOpening); err != nil {
		return err
	}
	err = r.update(ctx, func(_ *store.Tx, _ *api.DataBackupStatus, job *api.BackupJob) {
		if job.Checked == "" && !job.Released { // otherwise it continues
			*job = restarted(job)
		}
	})
	if err != nil {
		return err
	}
	from, err := r.foreignRepository()
	if err != nil {
		return err
	}
	if err := r.awaitComponents(ctx); err != nil {
		return err
	}
	r.supervisor = &supervisor{start: func(ctx context.Context) (Worker, error) {
		asOf := cmp.Or(r.job.Restore, &api.DataRestoreRequest{}).AsOf
		config, err := r.workerConfig(ctx, origin{from, asOf}, r.action != ActionRestore)
		if err != nil {
			return nil, err
		}
		if r.action == ActionFrequent {
			config.Frequent = true
			config.Cache = r.cacheDir()
		}
		config.Wait = true
		return r.config.Start(ctx, config, r.site.Ceph != nil)
	}}
	r.worker = r.supervisor
	defer r.worker.Close()
	r.backups, err = r.supervisor.restart(ctx)
	if err == nil && from == nil {
		err = r.recordOpened(ctx)
	}
	if errors.Is(err, errNotRestored) {
		return err
	}
	if err == nil && !isBackup(r.action) { // a run reports it when it prunes
		err = r.reportUnlisted(ctx)
	}
	switch {
	case r.action == ActionRun:
		return r.backUp(ctx, err)
	case err != nil:
		return err
	case r.action == ActionFrequent:
		return r.saveChanges(ctx)
	case r.action == ActionVerify:
		return r.verify(ctx)
	}
	return r.restore(ctx)
}

// restarted returns a job without the results of an attempt that was interrupted.
func restarted(job *api.BackupJob) api.BackupJob {
	return api.BackupJob{
		ID: job.ID, By: job.By, Backup: job.Backup, Sample: job.Sample, Restore: job.Restore, Completes: job.Completes,
		State: job.State, Step: job.Step, Started: job.Started, ForgetDamaged: job.ForgetDamaged,
		Unfinished: job.Unfinished,
	}
}

// newest returns the newest backup of each item.
func (r *run) newest() (out []*api.DataBackup) {
	for i := range r.backups.Items {
		if b := &r.backups.Items[i]; i == 0 || itemOf(b).key() != itemOf(&r.backups.Items[i-1]).key() {
			out = append(out, b)
		}
	}
	return out
}

// newestByKey returns the newest backup of each item, by the key of the item.
func (r *run) newestByKey() map[string]*api.DataBackup {
	out := map[string]*api.DataBackup{}
	for _, b := range r.newest() {
		out[itemOf(b).key()] = b
	}
	return out
}

func (r *run) readFile(b *api.DataBackup, name string) ([]byte, error) {
	response, err := r.worker.Call(worker.Request{File: &worker.Part{Backup: b.ID, Name: name}})
	return response.Data, err
}

func (r *run) readJSON(b *api.DataBackup, name string, out any) error {
	content, err := r.readFile(b, name)
	if err != nil {
		return err
	}
	return json.Unmarshal(content, out)
}
