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

var everything = api.DataRestoreRequest{All: true}

// withHistory returns a site whose claim was last saved by a run three days ago, and whose last run has only saved the
// site. It had deleted an image before both.
func withHistory(t *testing.T, files map[string]string) *site {
	s := withBackups(t)
	now := time.Now()
	day := 24 * time.Hour
	names := []string{siteFile, itemsFile, workloadsFile}
	s.with(func() {
		s.files = files
		s.backups = []api.DataBackup{
			{ID: "claim", Kind: "claim", Item: "pv", Name: "shop/db", Time: now.Add(time.Hour - 3*day)},
			{ID: "deleted", Kind: "rbd", Item: "volumes/gone", Name: "volumes/gone", Time: now.Add(-300 * day)},
			{ID: "last", Kind: "site", Item: "site", Time: now, Files: names},
			{ID: "earlier", Kind: "site", Item: "site", Time: now.Add(-3 * day), Files: names},
		}
	})
	return s
}

func (s *site) awaitsData() bool { return (&run{Manager: s.Manager}).awaitsData(s.t.Context()) }

func TestDeletedItemDoesNotReturnAfterBlindRun(t *testing.T) {
	s := withHistory(t, map[string]string{"last/items.json": "null", "earlier/items.json": `["claim/pv"]`})
	if got, job := s.restore(everything); strings.Contains(got, "restore") || job.State != api.Done {
		t.Errorf("%s: %+v", got, job)
	}
}

func TestRunAfterLossDoesNotExcuseWorkloads(t *testing.T) {
	s := withHistory(t, map[string]string{
		"last/items.json":        `["claim/pv"]`,
		"last/workloads.json":    fmt.Sprintf(`{"%[1]sshop/db": false, "%[1]sshop/broken": false}`, api.PodEntity),
		"earlier/workloads.json": fmt.Sprintf(`{"%[1]sshop/db": true, "%[1]sshop/broken": false}`, api.PodEntity),
	})
	s.with(func() { s.pods = []api.Workload{pod("shop/db", "down"), pod("shop/broken", "down")} })
	if _, job := s.restore(everything); missing(job) != "pods/shop/db" {
		t.Errorf("%+v", job)
	}
}

func TestDataWithoutTraceIsReported(t *testing.T) {
	s := withHistory(t, map[string]string{"last/items.json": `["claim/pv", "bucket/never-saved", "rbd/volumes/gone"]`})
	excluding := settings()
	excluding.Exclude = append(excluding.Exclude, "rbd/volumes/gone")
	s.configure(excluding)
	s.update(func(tx *store.Tx) {
		status := store.DataBackups().Get(tx, kind)
		status.Unsaved = append(status.Unsaved, "the pool of ceph/own")
		status.UnsavedParts = append(status.UnsavedParts, api.UnsavedPart{Part: "the pool", Item: "ceph/own"})
		store.DataBackups().PutAs(tx, kind, status)
	})
	s.loseData()
	_, job := s.restore(everything)
	if got := missing(job); got != "bucket/never-saved rbd/volumes/gone ceph/own" || s.awaitsData() {
		t.Errorf("%+v", job)
	}
	if !strings.Contains(fmt.Sprint(job.Notes), "the newest backup of claim/shop/db is from") {
		t.Errorf("the age of the backup is not shown: %q", job.Notes)
	}
}

func TestUnfinishedCopyDoesNotReleaseSite(t *testing.T) {
	s := withBackups(t)
	s.with(func() { s.damage = "some backups cannot be listed" })
	s.loseData()
	if _, job := s.restore(everything); job.Error != errHidden.Error() || !s.awaitsData() {
		t.Errorf("%+v", job)
	}
	if _, job := s.restore(everything); !strings.HasPrefix(missing(job), "backups") || s.awaitsData() {
		t.Errorf("the repetition: %+v", job)
	}
}

func TestOutcomeSurvivesFailover(t *testing.T) {
	s := withHistory(t, map[string]string{
		"last/items.json":     `["bucket/never-saved"]`,
		"last/workloads.json": fmt.Sprintf(`{"%sshop/bare": true}`, api.PodEntity),
	})
	s.stop()
	s.waits.workloads = time.Hour
	s.loseData()
	s.activate()
	must(s.Manager.Restore(t.Context(), alice, &everything))
	s.await(func(tx *store.Tx, _ *api.DataBackupStatus) bool {
		return strings.HasPrefix(restores().Last(tx).Step, "waiting for pods/shop/bare")
	})
	s.stop()
	s.waits.workloads = 0
	s.activate()
	s.await(ended)
	if job := must(s.Restores(t.Context())).Items[0]; missing(job) != "bucket/never-saved pods/shop/bare" {
		t.Errorf("%+v", job)
	}
}

func TestRevokedGatewayUsersDoNotReturn(t *testing.T) {
	s := withBackups(t)
	s.stop()
	var replaced []string
	s.config.Start = func(ctx context.Context, config worker.Config, _ bool) (Worker, error) {
		other := must(s.startWorker(ctx, config, true))
		return fakeWorker(func(r worker.Request, out *worker.Response) error {
			switch {
			case r.Bucket == nil:
				*out = *must(other.Call(r))
			case r.Bucket.Action == worker.Check:
				out.Lost = true
			case r.Bucket.Action == worker.Replace:
				replaced = append(replaced, r.Bucket.Name)
			}
			return nil
		}), nil
	}
	s.backups = []api.DataBackup{
		{ID: "users", Kind: "bucket", Item: worker.UsersName, Name: worker.UsersName},
		{ID: "deleted", Kind: "bucket", Item: "photos", Name: "photos"},
	}
	config := &spec.SiteConfig{Backup: &spec.BackupTarget{Data: settings()}}
	config.Ceph = &spec.Ceph{Objects: true}
	s.update(func(tx *store.Tx) {
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: tx.Revision() + 1, Config: config})
	})
	s.activate()
	if _, job := s.restore(everything); missing(job) != "bucket/photos bucket/.users" || len(replaced) > 0 {
		t.Errorf("%q: %+v", replaced, job)
	}
	s.loseData()
	if _, job := s.restore(everything); job.Failed > 0 || len(replaced) == 0 {
		t.Errorf("after a loss: %+v", job)
	}
}
