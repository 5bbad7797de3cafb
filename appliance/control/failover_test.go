package control

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/control/member/membertest"
	"roost/appliance/manager/fault"
	"roost/appliance/store"
)

// TestEachTakeoverIsAnEvent hands a store of three members over, and then stops its leader.
func TestEachTakeoverIsAnEvent(t *testing.T) {
	t.Parallel()
	places := membertest.Members(t, t.TempDir(), t.TempDir(), t.TempDir())
	for i := range places {
		places[i].Host = places[i].Name
	}
	stores := voters(t, places)
	for _, s := range stores {
		t.Cleanup(func() {
			if slices.Contains(stores, s) {
				s.Close()
			}
		})
	}
	first := places[0].Name
	second := places[1].Name
	until(t, func() error {
		_, err := stores[0].Update(t.Context(), func(tx *store.Tx) error {
			for _, p := range places {
				store.Hosts().Put(tx, &api.Host{ID: p.Name, Name: "controller-" + p.Name})
			}
			tx.Audit(store.Actor{Name: "operator/ann"}, handOver, "host/"+second, "")
			return nil
		})
		return err
	})
	expect := func(s *store.Store, count int, change, text string) {
		t.Helper()
		var events []*api.Entry
		for range 2 { // as after a write whose answer was lost
			until(t, func() error { return writeFailover(t.Context(), s, shortGap) })
		}
		until(t, func() error {
			return s.View(t.Context(), func(tx *store.Tx) error {
				events, _ = fault.History{}.Page(tx, "", 10)
				return nil
			})
		})
		if len(events) != count || events[0].Change != change || !strings.HasPrefix(events[0].Text, text) {
			t.Fatalf("%d events, the last is %+v; want %d, and %s: %s", len(events), events[0], count, change, text)
		}
	}
	expect(stores[0], 1, handOver, "")
	until(t, func() error { return stores[0].Handover(t.Context(), second) })
	awaitLeader(t, stores[1:2])
	expect(stores[1], 2, "switchover", "took over from controller-"+first+", on request of ann")
	stores[1].Close()
	stores = slices.Delete(stores, 1, 2)
	last := awaitLeader(t, stores)
	expect(last, 3, "failover", "took over from controller-"+second+", which stopped responding")
	if _, err := last.Successor(t.Context(), second); err == nil ||
		err.Error() != "cannot hand over to controller-"+second+": it is unreachable" {
		t.Errorf("handover to the stopped controller: %v", err)
	}

	restart := func(silence time.Duration) {
		var p predecessor
		until(t, func() error {
			_, err := last.Update(t.Context(), func(tx *store.Tx) error {
				store.SetLastSeen(tx, first, tx.Now().Add(-silence), nil)
				return nil
			})
			return err
		})
		until(t, func() error { return p.read(t.Context(), last) })
		_, lastReport := p.take(time.Now())
		for range 2 {
			until(t, func() error { return writeQuorumLost(t.Context(), last, lastReport) })
		}
	}
	restart(0)
	expect(last, 3, "failover", "took over")
	restart(time.Hour)
	expect(last, 4, fault.QuorumLost, "quorum is back; the site had none since about ")
}

func TestGapBeforeTakeover(t *testing.T) {
	now := time.Now()
	p := predecessor{lastReport: now}
	if gap, last := p.take(now); gap != sinceStart || !last.Equal(now) {
		t.Errorf("after a start: %v, %v", gap, last)
	}
	for ago, want := range map[time.Duration]leaderGap{3 * time.Second: shortGap, time.Minute: longGap} {
		p := predecessor{lastReport: now}
		p.follow(now.Add(-ago))
		if gap, last := p.take(now); gap != want || !last.IsZero() {
			t.Errorf("%s after another was active: %v, %v", ago, gap, last)
		}
	}
}

func TestRestoreIsNoFailover(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	run := func(host string, f func(*store.Store) error) {
		s, err := store.Open(t.Context(), store.Config{Dir: dir, Name: memberName, Host: host})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		if host != "" {
			awaitLeader(t, []*store.Store{s})
		}
		if err := f(s); err != nil {
			t.Fatal(err)
		}
	}
	events := func(want int) func(*store.Store) error {
		return func(s *store.Store) error {
			if err := writeFailover(t.Context(), s, sinceStart); err != nil {
				return err
			}
			return s.View(t.Context(), func(tx *store.Tx) error {
				if got, _ := (fault.History{}).Page(tx, "", 10); len(got) != want {
					t.Errorf("%d events, want %d", len(got), want)
				}
				return nil
			})
		}
	}
	run("a", events(0))
	run("", func(s *store.Store) error { return s.Supersede(t.Context()) })
	run("b", events(0))
	run("c", events(1))
}

// awaitLeader returns the store that claims the next epoch.
func awaitLeader(t *testing.T, stores []*store.Store) (leader *store.Store) {
	t.Helper()
	until(t, func() (err error) {
		for _, leader = range stores {
			if _, err = leader.Epoch(context.Background()); err == nil {
				break
			}
		}
		return err
	})
	return leader
}

func TestCauseOfTakeover(t *testing.T) {
	up := &store.Member{Reachable: true}
	down := &store.Member{}
	leaving := &api.Host{}
	leaving.Lock = &api.Lock{Forget: true}
	for want, evidence := range map[string]takeover{
		"failover which is no longer a member": {from: &api.Host{}},
		"failover which stopped responding":    {from: &api.Host{}, member: down, updating: true},
		"failover which lost the leader":       {from: &api.Host{}, member: up},
		"failover after a restart":             {from: &api.Host{}, member: up, gap: sinceStart},
		"failover after the site was without":  {from: &api.Host{}, member: up, gap: longGap},
		"switchover for an update":             {from: &api.Host{}, member: up, updating: true},
		"switchover which leaves the site":     {from: leaving, member: up},
		"switchover which restarts on request": {from: &api.Host{
			HostStatus: api.HostStatus{Restart: &api.Restart{}},
		}, member: down},
		"switchover which shuts down on request": {from: &api.Host{
			HostStatus: api.HostStatus{Restart: &api.Restart{Off: true}},
		}, member: down},
	} {
		if action, cause := evidence.cause(); !strings.HasPrefix(action+" "+cause, want) {
			t.Errorf("got %s %s, want %s", action, cause, want)
		}
	}
}
