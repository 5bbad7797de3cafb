package data

import (
	"context"
	"errors"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// withTrees returns a site that has stopped, with backups of a bucket and of CephFS.
func withTrees(t *testing.T) *site {
	s := withBackups(t)
	s.stop()
	s.backups = append(s.backups,
		api.DataBackup{ID: "bucket-today", Kind: "bucket", Item: "photos", Name: "photos"},
		api.DataBackup{ID: "files-today", Kind: "files", Item: filesName, Name: filesName})
	s.update(func(tx *store.Tx) {
		revision := store.SiteRevisions().Get(tx, spec.RevisionID(s.config.Site(tx).Revision))
		revision.Config.Ceph.Files = true
		revision.Config.Ceph.Objects = true
		store.SiteRevisions().Put(tx, revision)
	})
	return s
}

// restoreWith runs a restore on a site that has stopped, with a function that precedes each request to backupd.
func (s *site) restoreWith(in api.DataRestoreRequest, onCall func(worker.Request) error) *api.Operation {
	job := api.BackupJob{ID: "1", State: api.Running, Backup: in.Backup, Restore: &in}
	s.update(func(tx *store.Tx) { restores().PutAs(tx, job.ID, &job) })
	s.onCall = func(_ context.Context, r worker.Request) error { return onCall(r) }
	s.activate()
	return s.awaitOperation(job.ID)
}

func TestCanceledBucketIsReported(t *testing.T) {
	s := withTrees(t)
	var job *api.BackupJob
	op := s.restoreWith(api.DataRestoreRequest{Backup: "bucket-today", Replace: true}, func(r worker.Request) error {
		if r.Bucket == nil || r.Bucket.Backup == "" {
			return nil
		}
		job = must(s.Cancel(t.Context(), alice))
		return worker.ErrStopped
	})
	const want = leftLocked + "; to complete it, run roost backup restore bucket-today --replace"
	if job.Error != api.VMCanceled || missing(*job) != "bucket/photos" || job.Missing[0].Reason != want {
		t.Errorf("%+v", job)
	}
	if !op.Canceled || op.Error != api.VMCanceled+"; bucket/photos: "+want {
		t.Errorf("%+v", op)
	}
}

// TestInterruptedSwitchIsReported lets backupd crash during the switch, and varies the end of the second copy.
func TestInterruptedSwitchIsReported(t *testing.T) {
	for _, end := range []string{"succeeds", "fails", "is canceled"} {
		s := withTrees(t)
		crashed := false
		op := s.restoreWith(api.DataRestoreRequest{Backup: "claim-today", Replace: true}, func(r worker.Request) error {
			switch {
			case r.Commit != nil && !crashed:
				crashed = true
				return worker.ErrStopped
			case r.Restore == nil || !crashed || end == "succeeds":
				return nil
			case end == "is canceled":
				must(s.Cancel(t.Context(), alice))
			}
			return errors.New("I/O error")
		})
		if strings.Contains(op.Error, leftSwitching) != (end != "succeeds") || op.Error == "" && op.State != api.Done {
			t.Errorf("it %s: %+v", end, op)
		}
	}
}

func TestFailoverKeepsUnfinishedItem(t *testing.T) {
	s := withTrees(t)
	must(s.Manager.Restore(t.Context(), alice, &api.DataRestoreRequest{Backup: "claim-today", Replace: true}))
	reached := make(chan struct{})
	runUntil := func(matches func(worker.Request) bool) {
		s.onCall = func(ctx context.Context, r worker.Request) error {
			if !matches(r) {
				return nil
			}
			reached <- struct{}{}
			<-ctx.Done()
			return worker.ErrStopped
		}
		s.activate()
		<-reached
	}
	runUntil(func(r worker.Request) bool { return r.Commit != nil })
	s.stop()
	runUntil(func(r worker.Request) bool { return r.Restore != nil })
	if job := must(s.Cancel(t.Context(), alice)); missing(*job) != "claim/shop/db" {
		t.Errorf("%+v", job)
	}
}

func TestCreationEndsWithoutCancellation(t *testing.T) {
	for backup, name := range map[string]string{"rbd-failed": "volumes/copy", "files-today": "copy"} {
		s := withTrees(t)
		var refusal error
		op := s.restoreWith(api.DataRestoreRequest{Backup: backup, Name: name}, func(r worker.Request) error {
			if r.Commit != nil && !r.Commit.Replace ||
				r.Files != nil && r.Files.Action == worker.Commit && r.Files.Directory == name {
				_, refusal = s.Cancel(t.Context(), alice)
			}
			return nil
		})
		if !api.CodeNotCancelable.In(refusal) || op.State != api.Done {
			t.Errorf("%s: %v, %+v", backup, refusal, op)
		}
	}
}

func TestRestoreOfAllIsCancelableAfterSwitch(t *testing.T) {
	s := withBackups(t)
	s.stop()
	s.lost = []string{"kubernetes/pv"}
	switched := false
	op := s.restoreWith(everything, func(r worker.Request) error {
		if switched && r.Describe != "" {
			switched = false
			if _, err := s.Cancel(t.Context(), alice); err != nil {
				t.Error(err)
			}
		}
		switched = switched || r.Commit != nil
		return nil
	})
	if op.Error != api.VMCanceled {
		t.Errorf("%+v", op)
	}
}

// closingWorker calls a function when it is closed.
type closingWorker struct {
	Worker
	onClose func()
}

func (w closingWorker) Close() { w.onClose() }

func TestCompleteBucketIsNotCanceled(t *testing.T) {
	s := withTrees(t)
	var refusal error
	s.config.Start = func(ctx context.Context, config worker.Config, useCeph bool) (Worker, error) {
		w, err := s.startWorker(ctx, config, useCeph)
		return closingWorker{w, func() { _, refusal = s.Cancel(t.Context(), alice) }}, err
	}
	in := api.DataRestoreRequest{Backup: "bucket-today", Replace: true}
	op := s.restoreWith(in, func(worker.Request) error { return nil })
	if !api.CodeNotCancelable.In(refusal) || op.State != api.Done {
		t.Errorf("%v, %+v", refusal, op)
	}
}
