package application

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/test/scenario"
)

var (
	admin    = store.Actor{Name: "operator/ann", Role: "admin"}
	operator = store.Actor{Name: "operator/bob", Role: "operator"}
)

// site is a manager with a store, in a [world].
type site struct {
	*testing.T
	*Manager
	world
	current spec.SiteRevision
}

func newSite(t *testing.T) *site {
	records, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(records.Close)
	s := &site{T: t}
	s.Manager = New(Config{
		Store: records, Registry: &s.world, Log: slog.New(slog.DiscardHandler),
		Site: func(*store.Tx) *spec.SiteRevision { return &s.current },
		Configure: func(_ context.Context, _ store.Actor, _ int64, _ string, e spec.Application) error {
			s.configure(&e)
			return nil
		},
	})
	s.cluster = &s.world
	clock := time.Now()
	s.now = func() time.Time { // the IDs of snapshots count seconds
		clock = clock.Add(time.Second)
		return clock
	}
	s.configure(nil)
	return s
}

func (s *site) configure(e *spec.Application) {
	s.current = spec.SiteRevision{Revision: s.current.Revision + 1, Config: &spec.SiteConfig{}}
	s.current.Config.Kubernetes = &spec.Kubernetes{}
	if e != nil {
		s.current.Config.Applications = map[string]spec.Application{"till": *e}
	}
}

// expect reconciles until the site is at rest, and checks its state, its cluster and its alarms.
func (s *site) expect(state api.ApplicationState, live string, alarms ...string) *api.Application {
	s.Helper()
	clear(s.notes)
	for range 3 { // work, observe, report
		var workers sync.WaitGroup
		if _, err := s.round(s.Context(), &workers); err != nil {
			s.Fatal(err)
		}
		workers.Wait()
	}
	a, err := s.Show(s.Context(), "till")
	if err != nil || a.State != state || s.live != live {
		s.Fatalf("the application is %+v, %v, and %q runs; want %s and %q", a, err, s.live, state, live)
	}
	var raised []string
	err = s.config.Store.View(s.Context(), func(tx *store.Tx) error {
		for _, alarm := range store.Alarms().Scan(tx) {
			if alarm.State != api.Cleared && alarm.QuietSince.IsZero() {
				raised = append(raised, alarm.Kind)
				scenario.SawAlarm(s, alarm.Kind)
			}
		}
		return nil
	})
	if err != nil || !slices.Equal(raised, alarms) {
		s.Fatalf("the alarms are %v, %v; want %v", raised, err, alarms)
	}
	return a
}

// expectAtOnce checks the state before the manager has seen a change. The trial of an order relies on it.
func (s *site) expectAtOnce(state api.ApplicationState) {
	s.Helper()
	if a, err := s.Show(s.Context(), "till"); err != nil || a.State != state {
		s.Fatalf("the application is %+v, %v; want %s", a, err, state)
	}
}

func (s *site) must(_ *api.Application, err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func TestFailureAndRollback(t *testing.T) {
	s := newSite(t)
	s.missing = true
	s.configure(entry("good1"))
	s.expect(api.ApplicationWaiting, "", "application-stalled")
	s.missing = false
	s.expect(api.ApplicationReady, "good1")
	s.configure(entry("good2"))
	s.expectAtOnce(api.ApplicationWaiting)
	s.expect(api.ApplicationReady, "good2")
	s.configure(entry("bad"))
	s.expect(api.ApplicationFailed, "good2", "application-failed")
	if digests, err := s.Packages(t.Context()); err != nil || len(digests) != 3 {
		t.Errorf("the site keeps the packages %v, %v", digests, err)
	}

	s.must(s.Retry(t.Context(), operator, "till"))
	s.expectAtOnce(api.ApplicationWaiting)
	failed := s.expect(api.ApplicationFailed, "good2", "application-failed")
	request := &api.ApplicationRollback{Revision: failed.RollbackTarget.Revision}
	s.must(s.Rollback(t.Context(), operator, "till", request))
	s.expectAtOnce(api.ApplicationReady)
	if a := s.expect(api.ApplicationReady, "good2"); a.Failure == nil || s.upgrades != 4 {
		t.Errorf("after %d upgrades, the last failure is %+v", s.upgrades, a.Failure)
	}
	if _, err := s.Rollback(t.Context(), operator, "till", request); !api.Conflict.In(err) {
		t.Errorf("a repeated rollback: %v", err)
	}
	s.must(s.Rollback(t.Context(), operator, "till", &api.ApplicationRollback{}))
	s.expect(api.ApplicationReady, "good1")
	s.problem = "Deployment till has 0 of 1 pods ready"
	s.expect(api.ApplicationUnready, "good1", "application-unready")
}

func TestUnconfirmedRemoval(t *testing.T) {
	s := newSite(t)
	s.configure(entry("good"))
	s.expect(api.ApplicationReady, "good")
	s.configure(nil)
	s.expect(api.ApplicationUnlisted, "good", "application-stalled")
	s.must(s.Rollback(t.Context(), operator, "till", &api.ApplicationRollback{}))
	s.expect(api.ApplicationReady, "good")
	if s.upgrades != 1 {
		t.Errorf("Helm has run %d times", s.upgrades)
	}
}

func TestRestoreNeedsItsVersion(t *testing.T) {
	s := newSite(t)
	for _, value := range []string{"good1", "good2"} {
		s.configure(entry(value))
		s.expect(api.ApplicationReady, value)
	}
	id := s.expect(api.ApplicationReady, "good2").Snapshots[0].ID
	for request, kind := range map[api.ApplicationRestore]api.Kind{
		{Snapshots: id}: api.Invalid, {Snapshots: "other", DiscardWrites: true}: api.NotFound,
		{Snapshots: id, DiscardWrites: true}: api.Conflict,
	} {
		if _, err := s.Restore(t.Context(), admin, "till", &request); !kind.In(err) {
			t.Errorf("%+v: %v", request, err)
		}
	}
}

func TestClusterWideNeedsAdmin(t *testing.T) {
	s := newSite(t)
	wide := entry("good1")
	wide.ClusterWide = true
	s.configure(wide)
	s.expect(api.ApplicationReady, "good1")
	if _, err := s.Retry(t.Context(), operator, "till"); !api.Denied.In(err) {
		t.Errorf("a retry by an operator: %v", err)
	}
	s.configure(entry("good2"))
	s.expect(api.ApplicationFailed, "good1", "application-failed")
}

// TestRestoreAfterMigration returns to a version that cannot read the data of its successor.
func TestRestoreAfterMigration(t *testing.T) {
	s := newSite(t)
	for _, value := range []string{"good1", "good2"} {
		s.configure(entry(value))
		s.expect(api.ApplicationReady, value)
	}
	id := s.expect(api.ApplicationReady, "good2").Snapshots[0].ID
	s.migrated = "good1"
	s.must(s.Rollback(t.Context(), operator, "till", &api.ApplicationRollback{}))
	s.expect(api.ApplicationFailed, "good2", "application-failed")
	s.must(s.Restore(t.Context(), admin, "till", &api.ApplicationRestore{Snapshots: id, DiscardWrites: true}))
	s.problem = "StatefulSet db has 0 of 1 pods ready"
	s.work(t.Context(), "till")
	s.expectAtOnce(api.ApplicationUnready)
	s.problem = ""
	s.expect(api.ApplicationReady, "good1")
	if s.migrated != "" {
		t.Error("the claims were not restored")
	}
}
