package group

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestManager connects a manager with a real store to an agent.
func TestManager(t *testing.T) {
	b, ctx := newBench(t), t.Context()
	s, err := store.Open(ctx, store.Config{Dir: t.TempDir(), Name: "c"})
	b.must(err)
	t.Cleanup(s.Close)
	m := New(Config{Store: s, Log: slog.New(slog.DiscardHandler)})
	b.background(m.Run)
	b.run(m.Serve)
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
