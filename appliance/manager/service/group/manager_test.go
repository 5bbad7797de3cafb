package group

import (
	"context"
	"log/slog"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestManager connects a manager with a real store to an agent.
func TestManager(t *testing.T) {
	b := newBench(t)
	ctx := t.Context()
	s, err := store.Open(ctx, store.Config{Dir: t.TempDir(), Name: "c"})
	b.must(err)
	t.Cleanup(s.Close)
	m := New(Config{Store: s, Log: slog.New(slog.DiscardHandler)})
	b.background(m.Run)
	b.run(m.Topic().Serve)
	_, err = s.Update(ctx, func(tx *store.Tx) error {
		for _, n := range newWorld("a", "b").nodes {
			n.BootID = "boot"
			store.Hosts().Put(tx, n.Host)
		}
		store.SiteRevisions().Put(tx, &spec.SiteRevision{
			Config: &spec.SiteConfig{Services: map[string]spec.Service{"db": {Exclusive: true}}},
		})
		return nil
	})
	b.must(err)
	await := func(state api.State, guarded int) {
		t.Helper()
		waiting, done := context.WithCancel(ctx)
		s.Follow(waiting, []string{"service"}, 0, time.Hour, func(context.Context) {
			if g, err := m.Show(ctx, "db"); err == nil && g.Instances[0].State == state {
				done()
			}
		})
		b.must(s.View(ctx, func(tx *store.Tx) error {
			if got := Guarded(tx); len(got["a"]) != guarded {
				t.Errorf("%s: guarded: %v", state, got)
			}
			return nil
		}))
	}
	await(api.InstanceActive, 1)
	for name, want := range map[string]api.Kind{"site": api.Invalid, "none": api.NotFound, "db": api.Conflict} {
		if _, err := m.Request(ctx, store.Actor{}, "move", name, &api.ServiceRequest{To: "z"}); !want.In(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	_, err = m.Request(ctx, store.Actor{Name: "operator/ann"}, "stop", "db", &api.ServiceRequest{})
	b.must(err)
	await(api.InstanceStopped, 0)
}

// TestStuckHostIsRestarted has a stop that hangs. The instance moves only when that boot has ended.
func TestStuckHostIsRestarted(t *testing.T) {
	var restarted []string
	m := New(Config{Restart: func(_ context.Context, _ store.Actor, host string) error {
		restarted = append(restarted, host)
		return nil
	}})
	w := newWorld("a", "b")
	do := func(command string) {
		t.Helper()
		if err := w.do(command); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(owner string, restarts ...string) {
		t.Helper()
		w.hosts["a"].report()
		w.reconcile()
		restarted = nil
		err := m.restartStuck(t.Context(), &w.facts, []*api.ServiceGroup{w.record})
		if err != nil || w.record.Instances[0].Host != owner || !slices.Equal(restarted, restarts) {
			t.Fatalf("restarted %v, %v; the group:\n%s", restarted, err, w)
		}
	}
	do(`configure {"exclusive": true}`)
	w.converge()
	do("move a b")
	w.hosts["a"].State = api.InstanceStopping
	expect("a")
	w.hosts["a"].Stuck = "processes remain"
	expect("a", "a")
	w.hosts["a"].Restart = &api.Restart{}
	expect("a")
	do("reboot a")
	expect("b")
}
