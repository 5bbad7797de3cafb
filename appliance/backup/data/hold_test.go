package data

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/store"
)

// unsetAndSet removes the setting, and adds it again once the site has followed. It returns the requests since then.
func (s *site) unsetAndSet(meanwhile func()) string {
	s.t.Helper()
	s.configure(nil)
	s.await(removed)
	meanwhile()
	s.configure(settings())
	return s.await(ended)
}

func TestSettingTargetAgainDoesNotEndWait(t *testing.T) {
	for _, lostWhileUnset := range []bool{false, true} {
		s := withBackups(t)
		meanwhile := s.loseData
		if !lostWhileUnset {
			s.loseData()
			meanwhile = func() {}
		}
		for range 2 {
			if got := s.unsetAndSet(meanwhile); strings.Contains(got, "save") || !s.awaitsData() {
				t.Fatalf("the empty site does not wait: %s", got)
			}
		}
		s.wantAlarms(0, "the site has started empty")
		if _, job := s.restore(everything); !strings.Contains(missing(job), "recreated items") {
			t.Errorf("the restore does not report that workloads may have started empty: %+v", job)
		}
		if got := s.unsetAndSet(func() {}); !strings.Contains(got, "save site") || s.awaitsData() {
			t.Errorf("after the restore: %s", got)
		}
	}
}

func TestEmptyTargetGivesDataUp(t *testing.T) {
	s := withBackups(t)
	former := s.backups
	later := []api.DataBackup{{ID: "later", Kind: "site", Item: "site", Time: time.Now().Add(time.Hour)}}
	s.loseData()
	for _, target := range []struct {
		name    string
		backups []api.DataBackup
		waits   bool
	}{
		{"an empty target", nil, false},
		{"its backups", later, false},
		{"the target with the lost data", former, true}, // the empty one was a typo
		{"the later backups again", later, false},
	} {
		got := s.unsetAndSet(func() {
			s.with(func() { s.backups = target.backups })
			if s.awaitsData() {
				t.Error("the workloads wait without a target")
			}
		})
		if strings.Contains(got, "save site") == target.waits || s.awaitsData() != target.waits {
			t.Fatalf("with %s: %s", target.name, got)
		}
		if !target.waits {
			s.restore(everything) // it has not seen the lost data
		}
	}
}

func TestRemovedTargetEndsWaitOnceCephIsBack(t *testing.T) {
	s := withBackups(t)
	s.stop()
	down := true
	s.config.Start = func(ctx context.Context, config worker.Config, useCeph bool) (Worker, error) {
		if down {
			down = false
			return nil, errors.New("the monitors do not respond")
		}
		return s.startWorker(ctx, config, useCeph)
	}
	s.update(AwaitRebuild)
	s.configure(nil)
	s.activate()
	s.await(removed)
}

func TestRestoredRunWaitsForRebuild(t *testing.T) {
	for name, end := range map[string]func(*site){
		"rebuild": func(s *site) {
			s.update(func(tx *store.Tx) { store.Placements().Put(tx, &api.Placement{Schema: 1, Generation: 7}) })
		},
		"restore": func(s *site) { must(s.Manager.Restore(t.Context(), alice, &everything)) },
	} {
		s := withBackups(t)
		s.stop()
		must(s.Start(t.Context(), alice))
		s.update(AwaitRebuild)
		s.activate()
		if got := s.await(ended); got != "" {
			t.Errorf("%s: the run has continued: %s", name, got)
		}
		s.wantAlarms(0, "the site was restored to a new machine", incomplete)
		end(s)
		s.await(func(_ *store.Tx, status *api.DataBackupStatus) bool {
			return status.Run != nil && status.Run.State == api.Done
		})
		s.wantAlarms(0, incomplete)
	}
}

func TestDeletedItemDoesNotReturnToLiveSite(t *testing.T) {
	s := withHistory(t, map[string]string{"last/items.json": `["claim/pv", "rbd/volumes/gone"]`})
	got, job := s.restore(everything)
	if strings.Contains(got, "restore") || missing(job) != "rbd/volumes/gone" {
		t.Fatalf("%s: %+v", got, job)
	}
	if reason := job.Missing[0].Reason; !strings.HasSuffix(reason, "roost backup restore deleted volumes/gone") {
		t.Error(reason)
	}
	s.loseData()
	if got, _ := s.restore(everything); !strings.Contains(got, "restore deleted to volumes/gone") {
		t.Errorf("after a loss: %s", got)
	}
}

func TestListMarksDeletedItems(t *testing.T) {
	s := withBackups(t)
	s.stop()
	s.config.Cloud = cloudWithout{s, "gone"}
	excluding := settings()
	excluding.Exclude = []string{"bucket/excluded"}
	s.configure(excluding)
	now := time.Now()
	before := now.Add(-time.Hour)
	s.files = map[string]string{"run/items.json": `["bucket/failed", "rbd/volumes/again"]`}
	s.backups = []api.DataBackup{
		{Kind: "bucket", Item: "excluded", Time: before},
		{Kind: "bucket", Item: "failed", Time: before},
		{Kind: "bucket", Item: "gone", Time: before},
		{Kind: "bucket", Item: "newer", Time: now.Add(time.Hour)},
		{Kind: "bucket", Item: "newer", Time: before},
		{Kind: "rbd", Item: "volumes/again", Time: before},
		{Kind: "rbd", Item: "volumes/gone", Time: before},
		{Kind: "registry", Item: "gone", Time: before},
		{Kind: "service", Item: "gone-0", Time: before},
		{Kind: "site", Item: "site", Time: now, ID: "run"},
		{Kind: "volume", Item: "5", Time: before},
		{Kind: "volume", Item: "attached", Time: before},
		{Kind: "volume", Item: "gone", Time: before},
	}
	var got []string
	for _, b := range must(s.List(t.Context(), Page{})).Items {
		if b.Deleted {
			got = append(got, itemOf(&b).key())
		}
	}
	if want := "[bucket/gone rbd/volumes/gone registry/gone service/gone-0 volume/gone]"; fmt.Sprint(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

// cloudWithout is OpenStack with a resource for every ID but one.
type cloudWithout struct {
	Cloud
	id string
}

func (c cloudWithout) Describe(_ context.Context, source *vm.Source) (bool, error) {
	return source.ID != c.id, nil
}
