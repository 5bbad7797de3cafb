package data

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/operation"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func (s *site) index() *operation.Index {
	return operation.NewIndex(s.config.Store, s.OperationSources()...)
}

// awaitOperation returns an operation once it has ended.
func (s *site) awaitOperation(id string) *api.Operation {
	s.t.Helper()
	s.await(func(*store.Tx, *api.DataBackupStatus) bool { return must(s.index().Get(s.t.Context(), id)).HasEnded() })
	return must(s.index().Get(s.t.Context(), id))
}

// TestCancelReplacement cancels a restore in place during each request to backupd. The disks must be switched entirely
// or not at all, and the result must show which.
func TestCancelReplacement(t *testing.T) {
	s := withBackups(t)
	s.with(func() {
		disks := []api.DataBackupDisk{{Name: "sda"}}
		s.backups = append(s.backups,
			api.DataBackup{ID: "vm-today", Kind: "vm", Item: "1", Name: "web", Disks: disks},
			api.DataBackup{ID: "volume-today", Kind: "volume", Item: "5", Disks: disks},
			api.DataBackup{ID: "files-today", Kind: "files", Item: filesName, Name: filesName})
	})
	s.update(func(tx *store.Tx) {
		revision := store.SiteRevisions().Get(tx, spec.RevisionID(s.config.Site(tx).Revision))
		revision.Config.Ceph.Files = true
		store.SiteRevisions().Put(tx, revision)
	})
	inFiles := func(r worker.Request, action worker.Action) bool { return r.Files != nil && r.Files.Action == action }
	commits := func(r worker.Request) bool { return r.Commit != nil || inFiles(r, worker.Commit) }
	for _, backup := range []string{"vm-today", "volume-today", "claim-today", "files-today"} {
		canceledWhileCopying := false
		for n := 1; ; n++ {
			var during worker.Request
			var refusal error
			calls := 0
			switched := false
			s.stop()
			s.with(func() { s.onCall = nil })
			job := must(s.Manager.Restore(t.Context(), alice, &api.DataRestoreRequest{Backup: backup, Replace: true}))
			s.onCall = func(ctx context.Context, r worker.Request) error {
				calls++
				if calls == n {
					during = r
					_, refusal = s.index().Cancel(t.Context(), alice, job.ID)
				}
				if ctx.Err() != nil {
					return worker.ErrStopped
				}
				switched = switched || commits(r) || r.Restore != nil && !r.Restore.StageOnly
				return nil
			}
			s.activate()
			op := s.awaitOperation(job.ID)
			if commits(during) {
				if !api.CodeNotCancelable.In(refusal) || op.State != api.Done || !switched || !canceledWhileCopying {
					t.Errorf("%s, canceled during the switch: %v, %+v", backup, refusal, op)
				}
				break
			}
			if refusal != nil || op.Code != api.CodeCanceled || switched {
				t.Fatalf("%s, canceled during %+v: %v, %+v, switched: %t", backup, during, refusal, op, switched)
			}
			canceledWhileCopying = canceledWhileCopying || during.Restore != nil || inFiles(during, worker.Stage)
		}
	}
}

// TestCanceledJobKeepsItsTurn checks that release 0.4 would not run a canceled restore again, while its operation is
// still cleaning up.
func TestCanceledJobKeepsItsTurn(t *testing.T) {
	for _, failsOver := range []bool{false, true} {
		s := withBackups(t)
		copying := make(chan struct{})
		resume := make(chan struct{})
		s.with(func() {
			s.onCall = func(ctx context.Context, r worker.Request) error {
				if r.Restore == nil || r.Restore.Backup != "claim-today" {
					return nil
				}
				close(copying)
				<-ctx.Done()
				<-resume
				return worker.ErrStopped
			}
		})
		request := func(backup string) string {
			in := &api.DataRestoreRequest{Backup: backup, Replace: true}
			return must(s.Manager.Restore(t.Context(), alice, in)).ID
		}
		first := request("claim-today")
		second := request("claim-earlier")
		third := request("rbd-failed")
		<-copying
		if op := must(s.index().Cancel(t.Context(), alice, second)); op.State != api.Failed {
			t.Errorf("one that waits: %+v", op)
		}
		job := must(s.Cancel(t.Context(), alice))
		if job.ID != first || job.State != api.Failed || job.Error != api.VMCanceled || job.Ended.IsZero() {
			t.Errorf("its job: %+v", job)
		}
		op := must(s.index().Get(t.Context(), first))
		if op.State != api.Running || op.Step != operation.StepCleaningUp || op.Subject != "claim/shop/db" {
			t.Errorf("its operation: %+v", op)
		}
		if failsOver {
			s.deactivate()
		}
		close(resume)
		if failsOver {
			s.stop()
			s.activate()
		}
		later := s.awaitOperation(third)
		canceled := s.awaitOperation(first)
		if later.State != api.Done || canceled.Code != api.CodeCanceled || later.Ended.Before(canceled.Ended) {
			t.Errorf("%+v after %+v", later, canceled)
		}
	}
}

// TestJobsOfPreviousRelease has records as release 0.4 writes them.
func TestJobsOfPreviousRelease(t *testing.T) {
	s := withBackups(t)
	s.stop()
	s.update(func(tx *store.Tx) {
		for id, fields := range map[string]string{
			"1": `"state": "failed", "error": "it was canceled", "started": "2026-01-01T00:00:00Z"`,
			"2": `"state": "running", "step": "restoring claim/shop/db", "started": "2026-01-02T00:00:00Z"`,
		} {
			record := json.RawMessage(fmt.Sprintf(`{"id": %q, "by": "operator/alice", "backup": "claim-today",
				"restore": {"backup": "claim/shop/db", "replace": true}, %s}`, id, fields))
			store.TableOf[json.RawMessage](restoreKind).PutAs(tx, id, &record)
		}
	})
	summary := func() string {
		var lines []string
		for _, op := range must(s.index().List(t.Context())).Items {
			lines = append(lines, fmt.Sprint(op.Kind, " ", op.State, " ", op.Cancelable, " ", op.Canceled))
		}
		return strings.Join(slices.Compact(lines), "; ")
	}
	if got := summary(); got != "restore failed false true; restore running true false; backup done false false" {
		t.Error(got)
	}
	s.activate()
	if op := s.awaitOperation("2"); op.State != api.Done {
		t.Errorf("%+v", op)
	}
}
