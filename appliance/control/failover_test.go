package control

import (
	"context"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/store"
)

// TestEachTakeoverIsAnEvent hands a store of three members over, and then stops its leader.
func TestEachTakeoverIsAnEvent(t *testing.T) {
	t.Parallel()
	places := placesOf(t, t.TempDir(), t.TempDir(), t.TempDir())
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
	first, second := places[0].Name, places[1].Name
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
			until(t, func() error { return writeFailover(t.Context(), s) })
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
	expect(awaitLeader(t, stores), 3, "failover", "took over from controller-"+second+", which stopped responding")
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
	up, down := &store.Member{Answers: true}, &store.Member{}
	for want, evidence := range map[string]takeover{
		"failover which is no longer a member":   {from: &api.Host{}},
		"failover which stopped responding":      {from: &api.Host{}, member: down, updating: true},
		"failover which lost the leader":         {from: &api.Host{}, member: up},
		"switchover for an update":               {from: &api.Host{}, member: up, updating: true},
		"switchover which restarts on request":   {from: &api.Host{Restart: &api.Restart{}}, member: down},
		"switchover which shuts down on request": {from: &api.Host{Restart: &api.Restart{Off: true}}, member: down},
	} {
		if action, cause := evidence.cause(); !strings.HasPrefix(action+" "+cause, want) {
			t.Errorf("got %s %s, want %s", action, cause, want)
		}
	}
}
