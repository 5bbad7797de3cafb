package data

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/store"
)

func (s *site) status() *api.DataBackupStatus {
	s.t.Helper()
	status, err := s.Status(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	return status
}

// age moves the last run into the past, but not before the time at which it was due.
func (s *site) age(by time.Duration) {
	s.update(func(tx *store.Tx) {
		status := store.DataBackups().Get(tx, kind)
		status.Run.Ended = status.Run.Ended.Add(-by)
		store.DataBackups().PutAs(tx, kind, status)
	})
}

func TestFirstRunWaitsForComponents(t *testing.T) {
	s := newSite(t)
	s.report(api.Starting)
	s.configure(settings())
	got := s.await(func(_ *store.Tx, status *api.DataBackupStatus) bool {
		return status != nil && status.Run.Step == "waiting for ceph: OSDs"
	})
	if got != "" {
		t.Errorf("before Ceph was ready: %s", got)
	}
	s.report(api.Ready)
	s.await(ended)
	if run := s.status().Run; run.State != api.Done {
		t.Errorf("%+v", run)
	}
}

func TestRunDoesNotWaitForEver(t *testing.T) {
	s := newSite(t)
	s.stop()
	s.waits.components = 0
	s.activate()
	s.update(func(tx *store.Tx) { store.Hosts().Put(tx, &api.Host{ID: "id-1", Name: "c1"}) })
	s.configure(settings())
	s.await(ended)
	if run := s.status().Run; run.Succeeded == 0 || !strings.HasPrefix(run.Notes[0], "ceph is not ready") {
		t.Errorf("%+v", run)
	}
}

func TestCrashIsRepeatedAtOnce(t *testing.T) {
	s := newSite(t)
	crashed := false
	s.onSave = func(_ context.Context, item *worker.Item) error {
		if item.Name == "web" && !crashed {
			crashed = true
			return worker.ErrStopped
		}
		return nil
	}
	s.configure(settings())
	got := s.await(ended)
	if run := s.status().Run; run.State != api.Done || run.Succeeded != 6 || strings.Count(got, "start ") != 2 {
		t.Errorf("%+v after %s", run, got)
	}
}

func TestStalledItems(t *testing.T) {
	s := newSite(t)
	stalls := 0
	s.onSave = func(_ context.Context, item *worker.Item) error {
		return map[string]error{"web": worker.ErrStalled}[item.Name]
	}
	s.configure(settings())
	s.await(ended)
	if run := s.status().Run; run.Failed != 1 || run.Succeeded != 5 {
		t.Errorf("one item must not stop the others: %+v", run)
	}
	s.with(func() {
		s.onSave = func(context.Context, *worker.Item) error {
			stalls++
			return worker.ErrStalled
		}
	})
	s.runAgain()
	if run := s.status().Run; stalls != maxStalls || !strings.Contains(run.Error, "in a row have stalled") {
		t.Errorf("%d stalls: %+v", stalls, run)
	}
}

// TestUnreachedItemsAreRepeated lets the target vanish in the middle of a run.
func TestUnreachedItemsAreRepeated(t *testing.T) {
	s := newSite(t)
	away := errors.New("connection refused")
	s.onSave = func(_ context.Context, item *worker.Item) (err error) {
		s.with(func() {
			if item.Name == "web" {
				s.target = away
				err = away
				return
			}
			s.backups = append(s.backups, api.DataBackup{Kind: item.Kind, Item: item.ID, Time: time.Now()})
		})
		return err
	}
	s.configure(settings())
	s.await(ended)
	first := s.status().Run
	s.with(func() {
		s.target = nil
		s.onSave = nil
	})
	s.age(firstPause)
	got := s.await(func(tx *store.Tx, status *api.DataBackupStatus) bool {
		return status.Run.ID != first.ID && ended(tx, status)
	})
	for request, want := range map[string]bool{"save pv": false, "save 1": true, "save 6": true, "prune": true} {
		if strings.Contains(got, request) != want {
			t.Errorf("%s: want %t in %s", request, want, got)
		}
	}
	if status := s.status(); !status.Complete.Equal(first.Started) {
		t.Errorf("the oldest item is of %v: %+v", first.Started, status)
	}
	s.wantAlarms(0, incomplete)
}

func TestDueRunInterruptsVerification(t *testing.T) {
	s := withBackups(t)
	verifying := make(chan struct{})
	s.with(func() {
		s.onVerify = func(ctx context.Context, backup string) error {
			if backup != "rbd-deleted" {
				return nil
			}
			s.with(func() { s.onVerify = nil })
			close(verifying)
			<-ctx.Done()
			return worker.ErrStopped
		}
	})
	if _, err := s.Verify(t.Context(), alice, &api.BackupVerification{}); err != nil {
		t.Fatal(err)
	}
	<-verifying
	s.update(func(tx *store.Tx) {
		status := store.DataBackups().Get(tx, kind)
		status.Run.Started = status.Run.Started.Add(-24 * time.Hour)
		store.DataBackups().PutAs(tx, kind, status)
	})
	got := s.await(ended)
	_, after, _ := strings.Cut(got, "prune")
	if !strings.Contains(after, "verify rbd-deleted") || strings.Contains(after, "verify claim") {
		t.Errorf("the verification must continue where it was: %s", got)
	}
	if v := s.status().Verify; v.State != api.Done || v.Succeeded != 5 {
		t.Errorf("%+v", v)
	}
}

func TestLostItemWithoutBackupIsNotToBeRestored(t *testing.T) {
	s := newSite(t)
	s.lost = []string{"cinder/volume-5"}
	s.configure(settings())
	s.await(ended)
	s.wantAlarms(0, "the last backup of data has failed: volume/5: "+lostForGood, incomplete)
}

func TestStatesFromBeforePowerCutAreNotTrusted(t *testing.T) {
	s := newSite(t)
	s.stop()
	s.waits.reports = time.Hour
	s.activate()
	s.configure(settings())
	got := s.await(func(tx *store.Tx, status *api.DataBackupStatus) bool {
		return ended(tx, status) || status != nil && strings.HasPrefix(status.Run.Step, "waiting for ceph")
	})
	if got != "" {
		t.Errorf("before the hosts have reported: %s", got)
	}
}

func TestFailingItemDoesNotStarveVerification(t *testing.T) {
	s := withBackups(t)
	s.stop()
	s.update(func(tx *store.Tx) {
		site, status, _ := s.load(tx)
		s.addJob(tx, status, alice, ActionVerify, "")
		for _, c := range []struct {
			completes time.Time
			want      string
		}{{tx.Now(), ActionVerify}, {time.Time{}, ActionRun}} {
			status.Run = &api.BackupJob{State: api.Failed, Failed: 1, Started: tx.Now(), Completes: c.completes}
			s.schedule(tx, site, status)
			if _, action := next(tx, status); action != c.want {
				t.Errorf("%+v: got %s", c, action)
			}
		}
	})
}

func TestVerificationFailsIfBackupsAreHidden(t *testing.T) {
	s := withBackups(t)
	s.with(func() { s.damage = "some backups cannot be listed" })
	must(s.Verify(t.Context(), alice, &api.BackupVerification{}))
	s.await(ended)
	s.wantAlarms(0, "the last verification of the backups has failed", incomplete)
}

func TestRepetitionKeepsRefusalToPrune(t *testing.T) {
	s := newSite(t)
	s.pruning = errors.New("the index was rebuilt")
	s.onSave = func(_ context.Context, item *worker.Item) error {
		return map[string]error{"web": errors.New("I/O error")}[item.Name]
	}
	s.configure(settings())
	s.await(ended)
	first := s.status().Run
	s.with(func() { s.onSave = nil })
	s.age(firstPause)
	got := s.await(func(tx *store.Tx, status *api.DataBackupStatus) bool {
		return status.Run.ID != first.ID && ended(tx, status)
	})
	if strings.Contains(got, "prune") || needsRepetition(s.status(), time.Now().Add(time.Hour)) {
		t.Errorf("%+v after %s", s.status().Run, got)
	}
	s.wantAlarms(0, "the last backup of data has failed: the index was rebuilt", incomplete)
	s.runAgain()
	s.wantAlarms(0, incomplete)
}

func TestDrillCanAwaitData(t *testing.T) {
	s := withBackups(t)
	s.stop()
	s.update(func(tx *store.Tx) {
		Forget(tx)
		store.Placements().Put(tx, &api.Placement{Schema: 1, Emptied: 1})
	})
	s.wantAlarms(0, "the site has started empty")
	if run := s.status().Run; run != nil {
		t.Errorf("the drill has a job of the site: %+v", run)
	}
}

func TestOnlyJobsWaitForTheTarget(t *testing.T) {
	s := withBackups(t)
	s.stop()
	var waits bool // of the last worker
	s.config.Start = func(ctx context.Context, config worker.Config, useCeph bool) (Worker, error) {
		s.with(func() { waits = config.Wait })
		return s.startWorker(ctx, config, useCeph)
	}
	if err := s.CheckOwner(t.Context(), settings().Target()); err != nil || waits {
		t.Errorf("the setup waits: %t, %v", waits, err)
	}
	s.activate()
	s.restore(everything)
	s.with(func() {
		if !waits {
			t.Error("a restore does not wait")
		}
	})
}
