package data

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// withBackups returns a site after its first run, whose target lists backups of present and former items.
func withBackups(t *testing.T) *site {
	s := newSite(t)
	now := time.Now()
	s.configure(settings())
	s.await(ended)
	s.with(func() {
		s.backups = []api.DataBackup{
			{ID: "claim-newer", Kind: "claim", Item: "newer", Name: "shop/cache", Time: now},
			{ID: "claim-today", Kind: "claim", Item: "pv", Name: "shop/db", Time: now},
			{ID: "claim-earlier", Kind: "claim", Item: "pv", Name: "shop/db", Time: now.Add(-48 * time.Hour)},
			{ID: "rbd-deleted", Kind: "rbd", Item: "volumes/gone", Name: "volumes/gone", Time: now.Add(-time.Hour)},
			{ID: "rbd-failed", Kind: "rbd", Item: "volumes/kept", Name: "volumes/kept", Time: now.Add(-time.Hour)},
			{ID: "site-today", Kind: "site", Item: "site", Time: now.Add(-time.Minute), Files: []string{siteFile}},
		}
	})
	return s
}

// restore returns the requests and the record of a restore.
func (s *site) restore(in api.DataRestoreRequest) (string, api.BackupJob) {
	s.t.Helper()
	if _, err := s.Manager.Restore(s.t.Context(), alice, &in); err != nil {
		s.t.Fatal(err)
	}
	requests := s.await(ended)
	all, _ := s.Restores(s.t.Context())
	return strings.ReplaceAll(requests, "start create=false; ", ""), all.Items[len(all.Items)-1]
}

// missing returns the names of what a restore has not brought back.
func missing(job api.BackupJob) string {
	var names []string
	for _, m := range job.Missing {
		names = append(names, m.Item)
	}
	return strings.Join(names, " ")
}

func TestRestoreAfterLoss(t *testing.T) {
	s := withBackups(t)
	s.with(func() { s.lost = []string{"kubernetes/pv", "cinder/volume-5"} })
	s.update(func(tx *store.Tx) { store.Placements().Put(tx, &api.Placement{Schema: 1, Emptied: 7}) })
	s.wantAlarms(0, "the site has started empty", incomplete)
	if _, err := s.Start(t.Context(), alice); !api.Conflict.In(err) {
		t.Errorf("a backup of the empty site: %v", err)
	}
	got, job := s.restore(api.DataRestoreRequest{All: true})
	if want := "restore rbd-failed to volumes/kept; restore claim-today to kubernetes/pv"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got := missing(job); !strings.HasPrefix(got, "claim/shop/cache") || job.State != api.Failed || job.Failed > 0 {
		t.Errorf("%+v", job)
	}
	s.wantAlarms(0, incomplete)
}

func TestRestoreOne(t *testing.T) {
	s := withBackups(t)
	for want, in := range map[string]api.DataRestoreRequest{
		"restore claim-earlier to kubernetes/pv": {Backup: "claim-earlier", Replace: true},
		"restore claim-newer to kubernetes/pv":   {Backup: "shop/cache", Name: "claim/shop/db", Replace: true},
		"restore rbd-failed to volumes/copy":     {Backup: "rbd/volumes/kept", Name: "volumes/copy"},
		"restore claim-today to kubernetes/pv":   {Backup: "shop/db", Name: "db", Replace: true},
		"no service group db":                    {Backup: "rbd/volumes/kept", Name: "db-0"},
		"want POOL/IMAGE":                        {Backup: "rbd/volumes/kept", Name: "kubernetes/pv"},
	} {
		if got, job := s.restore(in); !strings.Contains(fmt.Sprint(got, reason(&job), job.Notes), want) {
			t.Errorf("%+v: got %q and %+v, want %q", in, got, job, want)
		}
	}
	for _, in := range []api.DataRestoreRequest{
		{}, {Backup: "shop/db"}, {All: true, Replace: true}, {Backup: "shop/db", Name: "a", Disk: "sda"},
		{Backup: "shop/db", Name: "a\n"}, {All: true, From: &api.DataRepository{Password: "p"}},
	} {
		if _, err := s.Manager.Restore(t.Context(), alice, &in); !api.Invalid.In(err) {
			t.Errorf("%+v: %v", in, err)
		}
	}
}

func TestOtherSitesCredentialsAreNotStored(t *testing.T) {
	s := withBackups(t)
	share := &spec.SMBShare{Server: "nas", Share: "other", Username: "roost", Password: "secret"}
	from := &api.DataRepository{Target: spec.BackupTarget{SMB: share}, Password: "secret"}
	_, job := s.restore(api.DataRestoreRequest{Backup: "volumes/kept", Name: "volumes/copy", From: from})
	if stored := job.Restore.From; job.State != api.Done || stored.Password+stored.Target.SMB.Password != "" {
		t.Errorf("%+v, %+v", job, stored)
	}
}

func TestRestoreInterruptsBackup(t *testing.T) {
	s := withBackups(t)
	saving := make(chan struct{})
	s.with(func() {
		s.onSave = func(ctx context.Context, _ *worker.Item) error {
			select {
			case saving <- struct{}{}:
				<-ctx.Done()
			case <-ctx.Done():
			}
			return worker.ErrStopped
		}
	})
	s.Start(t.Context(), alice)
	<-saving
	job, err := s.Manager.Restore(t.Context(), alice, &api.DataRestoreRequest{Backup: "shop/db", Replace: true})
	if err != nil {
		t.Fatal(err)
	}
	<-saving
	if all, _ := s.Restores(t.Context()); all.Items[0].ID != job.ID || all.Items[0].State != api.Done {
		t.Errorf("the backup continues after %+v", all)
	}
	if job, err := s.Cancel(t.Context(), alice); err != nil || job.Restore != nil {
		t.Errorf("canceled %+v: %v", job, err)
	}
	s.wantAlarms(0, incomplete)
}

func TestWeeklyTest(t *testing.T) {
	s := withBackups(t)
	s.update(func(tx *store.Tx) {
		status := store.DataBackups().Get(tx, kind)
		status.Since = tx.Now().Add(-testInterval)
		store.DataBackups().PutAs(tx, kind, status)
	})
	got := s.await(func(tx *store.Tx, status *api.DataBackupStatus) bool {
		return status.Verify != nil && ended(tx, status)
	})
	if strings.Count(got, "verify ") != 2 || !strings.Contains(got, "verify site-today") {
		t.Error(got)
	}
	tested := map[string]bool{}
	for week := range 3 {
		job := api.BackupJob{Started: time.Now().Add(time.Duration(week) * testInterval)}
		all := []*api.DataBackup{{ID: "a", Time: job.Started}, {ID: "deleted"}, {ID: "b", Time: job.Started}}
		tested[sample(all, job)[0].ID] = true
	}
	if fmt.Sprint(tested) != "map[a:true b:true]" {
		t.Error(tested)
	}
}

func TestReadOnly(t *testing.T) {
	s := newSite(t)
	only := settings()
	only.ReadOnly = true
	s.configure(only)
	s.await(ended)
	if _, err := s.Start(t.Context(), alice); !api.Conflict.In(err) {
		t.Errorf("a backup: %v", err)
	}
	s.Verify(t.Context(), alice, &api.BackupVerification{})
	got := s.await(ended)
	s.configure(nil)
	got += s.await(removed)
	if got != "start create=false" {
		t.Errorf("want no write and no sweep, got %s", got)
	}
}

func TestRestoreInRestoredStoreIsNotRepeated(t *testing.T) {
	s := withBackups(t)
	s.stop()
	if _, err := s.Manager.Restore(t.Context(), alice, &api.DataRestoreRequest{All: true}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		epoch int64
		runs  bool
	}{{5, true}, {5_000_000, false}} {
		if next, err := s.reconcile(t.Context(), c.epoch); err != nil || (next != nil) != c.runs {
			t.Errorf("in epoch %d: %v, %v", c.epoch, next, err)
		}
	}
}

func TestUnusedExclusionIsReported(t *testing.T) {
	s := newSite(t)
	typo := settings()
	typo.Exclude = []string{"vm/test-*", "claim/shpo", "claim/shop/nfs", "bucket", "image/*"}
	s.configure(typo)
	s.await(ended)
	status, _ := s.Status(t.Context())
	if got := fmt.Sprint(status.Run.Notes); got != "[claim/shpo in backup.data.exclude matches no item]" {
		t.Error(got)
	}
}
