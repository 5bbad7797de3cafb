package data

import (
	"cmp"
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/operation"
	"roost/appliance/store"
)

// actions returns the actions that have jobs, by priority. Frequent runs would let no large verification end.
func actions() []string { return []string{ActionRestore, ActionRun, ActionVerify, ActionFrequent} }

func isBackup(action string) bool { return action == ActionRun || action == ActionFrequent }

// kindOf returns the kind of the operations of an action.
func kindOf(action string) string {
	return map[string]string{
		ActionRestore: api.OperationRestore, ActionRun: api.OperationBackup, ActionVerify: api.OperationVerifyBackup,
		ActionFrequent: api.OperationSaveChanges,
	}[action]
}

// newRunners returns the runner of each action. [Manager.Run] executes their operations, one at a time.
func newRunners(s *store.Store) map[string]*operation.Runner {
	runners := map[string]*operation.Runner{}
	for _, action := range actions() {
		runners[action] = operation.NewRunner(s, operation.Kind{
			Name: kindOf(action), Records: jobRecords{action}, Keep: maxRestores - 1,
			CancelAction: ActionCancel, AuditSubject: "site",
		})
	}
	return runners
}

// OperationSources returns the backups, verifications and restores, for an [operation.Index].
func (m *Manager) OperationSources() (sources []operation.Source) {
	for _, action := range actions() {
		source := m.runners[action].Source()
		source.Cancel = func(ctx context.Context, by store.Actor, id string) (*api.Operation, error) {
			return m.cancel(ctx, by, action, id)
		}
		sources = append(sources, source)
	}
	return sources
}

// cancel cancels a job, and forgets the credentials of its request.
func (m *Manager) cancel(ctx context.Context, by store.Actor, action, id string) (*api.Operation, error) {
	op, err := m.runners[action].Cancel(ctx, by, id)
	if err == nil {
		m.foreign.Delete(id)
	}
	return op, err
}

// jobRecords is the [operation.Records] of an action. Restores have a table, and the status has the last backup and the
// last verification.
//
// A job fails as soon as it is canceled, because release 0.4 would run it again after a rollback. Its operation keeps
// running while the job has [api.BackupJob.CleaningUp].
type jobRecords struct{ action string }

// Tables implements [operation.Records].
func (r jobRecords) Tables() []string {
	if r.action == ActionRestore {
		return []string{restoreKind}
	}
	return []string{kind}
}

// List implements [operation.Records].
func (r jobRecords) List(tx *store.Tx) (list []api.Operation) {
	for _, job := range jobsOf(tx, storedStatus(tx), r.action) {
		list = append(list, describe(job, r.action))
	}
	return list
}

// Put implements [operation.Records].
func (r jobRecords) Put(tx *store.Tx, op api.Operation) {
	if r.action == ActionRestore {
		job := restores().Get(tx, op.ID) // its request has stored it
		apply(tx, job, op)
		restores().PutAs(tx, op.ID, job)
		return
	}
	status := storedStatus(tx)
	last := lastJob(status, r.action)
	if *last == nil || (*last).ID != op.ID {
		*last = &api.BackupJob{}
	}
	apply(tx, *last, op)
	recordResult(status, *last, r.action)
	store.DataBackups().PutAs(tx, kind, status)
}

// Delete implements [operation.Records]. Only restores have a history.
func (jobRecords) Delete(tx *store.Tx, id string) { restores().Delete(tx, id) }

// storedStatus returns the status. It is empty on a site that only restores from another one.
func storedStatus(tx *store.Tx) *api.DataBackupStatus {
	return cmp.Or(store.DataBackups().Get(tx, kind), &api.DataBackupStatus{})
}

// lastJob returns the field of the status that has the last job of an action.
func lastJob(status *api.DataBackupStatus, action string) **api.BackupJob {
	switch action {
	case ActionVerify:
		return &status.Verify
	case ActionFrequent:
		return &status.Frequent
	}
	return &status.Run
}

// jobsOf returns the jobs of an action, the oldest first.
func jobsOf(tx *store.Tx, status *api.DataBackupStatus, action string) []*api.BackupJob {
	if action == ActionRestore {
		return restores().List(tx)
	}
	if last := *lastJob(status, action); last != nil {
		return []*api.BackupJob{last}
	}
	return nil
}

// firstJob returns the matching job with the highest priority and its action, or nil.
func firstJob(tx *store.Tx, status *api.DataBackupStatus, matches func(*api.BackupJob) bool) (*api.BackupJob, string) {
	for _, action := range actions() {
		jobs := jobsOf(tx, status, action)
		if i := slices.IndexFunc(jobs, matches); i >= 0 {
			return jobs[i], action
		}
	}
	return nil, ""
}

// describe returns the operation of a job.
func describe(job *api.BackupJob, action string) api.Operation {
	op := api.Operation{
		ID: job.ID, Kind: kindOf(action), Action: action, Subject: "site", By: job.By,
		State: job.State, Step: job.Step, Canceled: job.ErrorCode == api.CodeCanceled,
		Started: job.Started, Error: job.Error, Code: job.ErrorCode,
	}
	if job.Restore != nil && !job.Restore.All {
		op.Subject = job.Restore.Backup
	}
	switch {
	case job.CleaningUp:
		op.State = api.Running
		op.Step = operation.StepCleaningUp
	case job.State == api.Running:
		op.Cancelable = !job.NotCancelable
	default:
		op.Ended = job.Ended
		op.Error = reason(job)
		for _, m := range job.Unfinished {
			op.Error += "; " + m.Item + ": " + m.Reason
		}
	}
	return op
}

// apply copies an operation to its job. That fails if any of its items has.
func apply(tx *store.Tx, job *api.BackupJob, op api.Operation) {
	job.ID = op.ID
	job.By = op.By
	job.Started = op.Started
	job.Error = api.Sanitize(op.Error, maxError)
	job.ErrorCode = op.Code
	job.CleaningUp = op.Canceled && !op.HasEnded()
	if !op.Canceled && !op.HasEnded() {
		job.State = api.Running
		job.Step = op.Step
		job.NotCancelable = !op.Cancelable
		return
	}
	if job.State == api.Running {
		for _, m := range job.Unfinished {
			addMissing(job, m.Item, m.Reason)
		}
	}
	job.State = api.Done
	if reason(job) != "" {
		job.State = api.Failed
	}
	job.Step = ""
	job.NotCancelable = false
	job.Ended = tx.Now()
}

// recordResult copies the result of a backup or a verification to the status, once it has ended.
func recordResult(status *api.DataBackupStatus, job *api.BackupJob, action string) {
	switch {
	case job.State == api.Running || action == ActionFrequent: // the alarm of those follows the ages of the items
	case job.ErrorCode == api.CodeCanceled && job.Failed == 0: // it neither raises nor clears the alarm
	case action == ActionVerify:
		status.VerifyFailure = reason(job)
	case job.State == api.Failed:
		status.Failure = reason(job)
	default:
		status.Failure = ""
		status.Complete = savedSince(job)
	}
}
