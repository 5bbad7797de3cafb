package control

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/service"
	"roost/appliance/store"
	"roost/images/durable"
)

// firstPoller polls as the first controller.
type firstPoller struct{ *restoreRig }

func (p firstPoller) Poll(ctx context.Context, topic string, in *api.Poll) (*api.PollResponse, error) {
	i := slices.IndexFunc(p.modules, func(m module) bool { return m.topic.Name == topic })
	return p.modules[i].topic.Serve(ctx, "first", in)
}

// TestIsolationTopic applies and undoes a fence without any report.
func TestIsolationTopic(t *testing.T) {
	r, _ := newCephRig(t)
	r.reportData(api.DataStatus{})
	r.placement()
	files, err := durable.Open(t.TempDir(), 0o600)
	r.check(err)
	received := make(chan api.Isolation, 16)
	agent := &service.Agent{Files: files, Changed: func(_, p *api.Placement) { received <- p.Isolations[0] }}
	r.check(agent.Load(&api.Assignment{}))
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { _ = r.services.RunTopic(t.Context(), slog.New(slog.DiscardHandler)) })
	running.Go(func() { _ = agent.RunTopic(t.Context(), firstPoller{r}, "boot") })
	for _, test := range []struct {
		state api.State
		done  func(*store.Tx, *api.Fence) bool
	}{{api.FenceProven, service.FenceApplied}, {api.FenceReturning, service.FenceUndone}} {
		fence := &api.Fence{Host: "w", Name: "w", ID: "f", State: test.state}
		r.update(func(tx *store.Tx) { store.Fences().Put(tx, fence) })
		isDone := func() (done bool) {
			r.placement()
			r.update(func(tx *store.Tx) { done = test.done(tx, fence) })
			return done
		}
		if isDone() {
			t.Fatalf("%s: the site does not wait for Ceph", test.state)
		}
		agent.Complete(<-received)
		if next := <-received; !isDone() {
			t.Fatalf("%s: not done in the stage %s", test.state, next.State)
		}
	}
}
