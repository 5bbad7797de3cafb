package software

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

const siteHosts = 200

// past fills a store with updates of 200 hosts that are done, and with the hosts.
func past(t testing.TB, updates int) *store.Store {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	change := func(f func(tx *store.Tx)) {
		if _, err := s.Update(t.Context(), func(tx *store.Tx) error { f(tx); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	change(func(tx *store.Tx) {
		for i := range siteHosts {
			store.Hosts().
				Put(tx, &api.Host{
					ID:    fmt.Sprintf("aaaaaaaa-0000-4000-8000-%012d", i),
					Name:  fmt.Sprint("worker-", i),
					Phase: api.InService,
				})
		}
	})
	for range updates {
		change(func(tx *store.Tx) {
			u := &api.Update{Schema: 1, ID: tx.NextID(), State: api.Done, Started: tx.Now(), Finished: tx.Now()}
			for i := range siteHosts {
				u.Hosts = append(
					u.Hosts,
					api.HostUpdate{Host: fmt.Sprintf("aaaaaaaa-0000-4000-8000-%012d", i),
						Name: fmt.Sprint("worker-", i), State: done,
						Phase: "committed", Progress: 100, Started: tx.Now(), Finished: tx.Now()},
				)
			}
			store.Updates().Put(tx, u)
		})
	}
	return s
}

// BenchmarkRound is what every change of a host costs while no update runs.
func BenchmarkRound(b *testing.B) {
	for _, updates := range []int{1, 250} {
		b.Run(fmt.Sprint(updates), func(b *testing.B) {
			m := New(Config{Store: past(b, updates)})
			for b.Loop() {
				if err := m.Ensure(b.Context()); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// TestOldUpdatesAreForgotten starts an update after many that an earlier release kept.
func TestOldUpdatesAreForgotten(t *testing.T) {
	s := past(t, 70)
	release := api.Release{Name: "edge", Version: "2", Digest: "v2", Declaration: images.Declare(nil)}
	m := New(Config{Store: s, Depot: &memoryDepot{releases: []api.Release{release}}})
	u, err := m.Start(t.Context(), store.Actor{Name: "operator/ann"}, &api.Update{Release: api.Release{Version: "2"}})
	if err != nil {
		t.Fatal(err)
	}
	if err := s.View(t.Context(), func(tx *store.Tx) error {
		if ids := store.Updates().IDs(tx); len(ids) != keepUpdates || ids[len(ids)-1] != u.ID {
			t.Errorf("%d updates are kept, the last is %s", len(ids), ids[len(ids)-1])
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Start(
		t.Context(), store.Actor{}, &api.Update{Release: api.Release{Version: "2"}},
	); !api.Conflict.In(err) {
		t.Errorf("a second update beside the running one: %v", err)
	}
}

// TestClockJumpsInUpdate sets the controller's clock while a host is on its way.
func TestClockJumpsInUpdate(t *testing.T) {
	for name, jump := range map[string]time.Duration{
		"ahead ten years": 10 * 365 * 24 * time.Hour, "back ten years": -10 * 365 * 24 * time.Hour,
	} {
		now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
		wall := now
		hu := &api.HostUpdate{Host: "a", Started: now}
		m := New(Config{Now: func() time.Time { return now }})
		late := func() bool { l, _ := m.overdue(wall)(hu); return l }
		if late() {
			t.Errorf("%s: late when it begins", name)
		}
		wall = wall.Add(jump)
		now = now.Add(30 * time.Minute)
		if late() {
			t.Errorf("%s: late after half of its time", name)
		}
		now = now.Add(time.Hour)
		if !late() {
			t.Errorf("%s: never late", name)
		}
	}
}

// TestWithdraw asks for releases to be removed that hosts run, or nobody does.
func TestWithdraw(t *testing.T) {
	s := past(t, 0)
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{Current: "current"})
		store.Hosts().Put(tx, &api.Host{
			ID: "h", Name: "w1", Phase: api.InService, Software: api.Software{Running: &api.Release{Digest: "runs"}},
		})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	m := New(Config{Store: s})
	removed := errors.New("removed")
	for release, want := range map[images.Digest]string{
		"current": "new machines", "runs": "host w1", "other": "removed",
	} {
		err := m.Withdraw(t.Context(), release, func() error { return removed })
		if err == nil || !strings.Contains(err.Error(), want) || (err == removed) != (release == "other") {
			t.Errorf("%s: %v", release, err)
		}
	}
}

// TestEvidenceInUpdateIsShort has as many hosts fail together as may be on their way, each with a long journal.
func TestEvidenceInUpdateIsShort(t *testing.T) {
	log := make([]string, 200)
	for i := range log {
		log[i] = fmt.Sprint(i, strings.Repeat("x", 300))
	}
	u := &api.Update{State: api.Running, Release: api.Release{Digest: "new"}}
	hosts := map[string]*api.Host{}
	for i := range api.MaxParallelism {
		id := fmt.Sprint(i)
		u.Hosts = append(u.Hosts, api.HostUpdate{Host: id, State: running})
		hosts[id] = &api.Host{
			ID: id,
			Software: api.Software{
				Attempted: "1", Failures: []api.Failure{{Release: "new", Log: log}},
				Target: api.Target{Attempt: "1"},
			},
		}
	}
	next, _, _ := step(u, siteState{hosts: hosts}, func(*api.HostUpdate) (bool, time.Duration) { return false, 0 })
	s := past(t, 0)
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		next.ID = tx.NextID()
		store.Updates().Put(tx, next)
		return nil
	}); err != nil {
		t.Error(err)
	}
	if got := next.Hosts[0].Failure.Log; len(got) == 0 || got[len(got)-1] != log[199] {
		t.Errorf("the journal does not end as that of the host: %d lines", len(got))
	}
}

// TestWrongClockAfterFailover has a manager take over an update whose dates come from a clock that is years off.
func TestWrongClockAfterFailover(t *testing.T) {
	for _, years := range []int{-10, 10} {
		now := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
		m := New(Config{Now: func() time.Time { return now }})
		hu := &api.HostUpdate{Started: now.AddDate(years, 0, 0)}
		if late, _ := m.overdue(now)(hu); late {
			t.Errorf("%d years: overdue at once", years)
		}
		now = now.Add(61 * time.Minute)
		if late, _ := m.overdue(now)(hu); !late {
			t.Errorf("%d years: never overdue", years)
		}
	}
}
