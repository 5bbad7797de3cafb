package data

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/store"
)

// A restore records what it may leave behind before it changes an item. A cancellation ends the job at once, and a
// failover loses its memory, so neither could report that afterwards.

// stepCommit is the step that puts restored data in its place.
const stepCommit = "switching to the restored data"

// The states in which an interrupted restore can leave an item.
const (
	leftSwitching = "its data may be missing, or replaced already"
	leftLocked    = "the bucket may be locked, with only some of its objects"
	leftPartial   = "only a part may have been added"
)

// beginCommit announces [stepCommit], which cannot be canceled. After an error, the caller must change nothing.
func (r *run) beginCommit(ctx context.Context) error {
	if err := r.op.Step(ctx, stepCommit); err != nil {
		return err
	}
	return r.markUnfinished(ctx, leftSwitching)
}

// markUnfinished records the state that the current item has if the job ends before its attempt does. After an error,
// the caller must change nothing.
func (r *run) markUnfinished(ctx context.Context, state string) error {
	entry := api.MissingItem{
		Item:   api.Sanitize(r.item, maxError),
		Reason: api.Sanitize(state+"; to complete it, run "+repetitionOf(&r.job), maxError),
	}
	err := r.update(ctx, func(_ *store.Tx, _ *api.DataBackupStatus, job *api.BackupJob) {
		takeUnfinished(job, r.item)
		job.Unfinished = append(job.Unfinished, entry)
	})
	if err != nil {
		return err
	}
	return r.op.Progress(ctx, 0) // it fails if a cancellation has preceded the record
}

// markFinished undoes [run.markUnfinished] before the attempt ends.
func (r *run) markFinished(ctx context.Context) error {
	return r.update(ctx, func(_ *store.Tx, _ *api.DataBackupStatus, job *api.BackupJob) { takeUnfinished(job, r.item) })
}

// takeUnfinished removes the entry of an item from a job, and returns its reason, or "".
func takeUnfinished(job *api.BackupJob, item string) (reason string) {
	item = api.Sanitize(item, maxError)
	if i := slices.IndexFunc(job.Unfinished, func(m api.MissingItem) bool { return m.Item == item }); i >= 0 {
		reason = job.Unfinished[i].Reason
		job.Unfinished = slices.Delete(job.Unfinished, i, i+1)
	}
	return reason
}

// repetitionOf returns the command that repeats a restore.
func repetitionOf(job *api.BackupJob) string {
	command := fmt.Sprintf("roost backup restore %.12s", job.Backup)
	if job.Restore.All {
		command = "roost backup restore --all"
	}
	if job.Restore.Name != "" {
		command += " " + job.Restore.Name
	}
	if job.Restore.Replace {
		command += " --replace"
	}
	if job.Restore.From != nil {
		command += " with the same --from"
	}
	return command
}
