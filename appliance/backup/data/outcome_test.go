package data

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

func pod(owner, unready string) api.Workload {
	return api.Workload{
		Kind: api.WorkloadPod, Entity: api.PodEntity + owner + "-x", Owner: api.PodEntity + owner, Unready: unready,
	}
}

// afterLoss returns a site that has lost its data, and waits for workloads for a time.
func afterLoss(t *testing.T, wait time.Duration) *site {
	s := withBackups(t)
	s.stop()
	s.waits.workloads = wait
	s.backups = s.backups[1:]
	s.pods = []api.Workload{pod("shop/web", "image shop:1 cannot be pulled")}
	s.loseData()
	s.activate()
	return s
}

func (s *site) loseData() {
	s.update(func(tx *store.Tx) { store.Placements().Put(tx, &api.Placement{Schema: 1, Emptied: 7}) })
}

func TestRestoreWaitsForWorkloads(t *testing.T) {
	s := afterLoss(t, time.Hour)
	if _, err := s.Manager.Restore(t.Context(), alice, &api.DataRestoreRequest{All: true}); err != nil {
		t.Fatal(err)
	}
	s.await(func(tx *store.Tx, _ *api.DataBackupStatus) bool {
		waits := strings.HasPrefix(restores().Last(tx).Step, "waiting for pods/shop/web")
		if waits && store.AwaitsData(tx) {
			t.Error("the workloads have not been released")
		}
		return waits
	})
	s.with(func() { s.pods[0].Unready = "" })
	s.await(ended)
	if all, _ := s.Restores(t.Context()); all.Items[0].State != api.Done {
		t.Errorf("%+v", all.Items[0])
	}
}

func TestRestoreReportsWorkloads(t *testing.T) {
	_, job := afterLoss(t, 0).restore(api.DataRestoreRequest{All: true})
	if fmt.Sprint(job.Missing) != "[{pods/shop/web image shop:1 cannot be pulled}]" || job.State != api.Failed {
		t.Errorf("%+v", job)
	}
}

func TestExpectedWorkloads(t *testing.T) {
	vm := func(name, state string) api.Workload {
		return api.Workload{Kind: api.WorkloadVM, Name: name, Entity: api.VMEntity + name, State: state}
	}
	job := pod("shop/nightly", "it is in the state Pending")
	job.Temporary = true
	before := &api.Workloads{Items: []api.Workload{vm("off", "stopped"), vm("halted", "active")}}
	now := &api.Workloads{Items: []api.Workload{
		vm("runs", "active"), vm("stale", "active"), vm("off", "stopped"), vm("halted", "stopped"),
		vm("failed", "error"),
		pod("shop/db", ""), pod("shop/web", "down"), pod("shop/web", ""), pod("shop/broken", "down"), job,
	}}
	groups := []*api.ServiceGroup{
		{Name: "till", Spec: &spec.Service{}, State: api.Down}, {Name: "built-in", State: api.Down},
		{Name: "idle", Spec: &spec.Service{}, State: api.Down, Stopped: true},
	}
	e := &expectation{
		start: observe(before, nil, nil), wasLost: true,
		ran: map[string]bool{api.PodEntity + "shop/broken": false, api.PodEntity + "shop/bare": true},
	}
	unmet := func() string {
		return missing(api.BackupJob{Missing: e.unmet(observe(now, map[string]bool{"runs": true}, groups))})
	}
	if got, want := unmet(), "pods/shop/bare pods/shop/web service/till vm/failed vm/halted vm/stale"; got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	e.wasLost = false
	if got, want := unmet(), "pods/shop/web service/till vm/failed vm/stale"; got != want {
		t.Errorf("on a site that has kept running: got %s, want %s", got, want)
	}
	now = &api.Workloads{Sources: []api.WorkloadSource{{Kind: api.WorkloadPod, Error: "down"}}}
	e.wasLost = true
	groups = nil
	if got := unmet(); got != "all pods" {
		t.Errorf("without Kubernetes: %s", got)
	}
}

// withNamesake returns a site whose VM web is not the one of the backups.
func withNamesake(t *testing.T) *site {
	s := withBackups(t)
	s.with(func() {
		s.backups = append(s.backups, api.DataBackup{
			ID: "vm-former-1", Kind: "vm", Item: "9", Name: "web", Disks: []api.DataBackupDisk{{Name: "sda"}},
		}, api.DataBackup{ID: "vm-present-1", Kind: "vm", Item: "6", Name: "lost"})
	})
	return s
}

func TestRestoreIsRefusedBeforeItsJob(t *testing.T) {
	s := withNamesake(t)
	for want, in := range map[string]api.DataRestoreRequest{
		"vm/web is now another item":       {Backup: "vm/web", Replace: true},
		"the site has no claim/shop/cache": {Backup: "shop/cache", Replace: true},
		"vm/web exists":                    {Backup: "vm/web", Name: "web"},
		"claim/shop/db exists":             {Backup: "shop/cache", Name: "db"},
		"is invalid":                       {Backup: "vm/web", Name: "a b"},
		`no disk "sdb", only sda`:          {Backup: "vm/web", Name: "a", Disk: "sdb"},
	} {
		if _, err := s.Manager.Restore(t.Context(), alice, &in); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %s", in, err, want)
		}
	}
	job, err := s.Manager.Restore(t.Context(), alice,
		&api.DataRestoreRequest{Backup: "vm/web", Name: "web", Replace: true, DryRun: true})
	if err != nil || !strings.Contains(fmt.Sprint(job.Notes), "vm/web is another item") {
		t.Errorf("%+v, %v", job, err)
	}
	if all, _ := s.Restores(t.Context()); len(all.Items) > 0 {
		t.Errorf("a job has started: %+v", all)
	}
}

func TestListInPages(t *testing.T) {
	s := withNamesake(t)
	read := func(page Page) (out []string) {
		for {
			list, err := s.List(t.Context(), page)
			if err != nil {
				t.Fatal(err)
			}
			for _, b := range list.Items {
				out = append(out, b.ID+map[bool]string{true: "!"}[b.Deleted])
			}
			page.After = list.Next
			if page.After == "" {
				return out
			}
		}
	}
	want := "[claim-newer! claim-today claim-earlier rbd-deleted! rbd-failed site-today vm-former-1! vm-present-1]"
	if got := fmt.Sprint(read(Page{Limit: 3})); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got := s.await(ended); strings.Count(got, "start") != 1 {
		t.Errorf("the target was read for each page: %s", got)
	}
	newest := Page{DataBackupFilter: api.DataBackupFilter{Item: "shop/db", Newest: true}}
	if got := fmt.Sprint(read(newest)); got != "[claim-today]" {
		t.Error(got)
	}
	if _, err := s.List(t.Context(), Page{After: "expired"}); !api.Conflict.In(err) {
		t.Error(err)
	}
}
