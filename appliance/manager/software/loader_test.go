package software

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
	"roost/test/scenario"
	"roost/updater"
)

func TestTurnIncludesTheLoader(t *testing.T) {
	release := api.Release{Digest: "new", Declaration: &images.Declaration{Loader: "b"}}
	h := &api.Host{Software: api.Software{Loader: &api.BootLoader{Digest: "a"}}}
	u := &api.Update{Release: release, Hosts: make([]api.HostUpdate, 4)}
	planLoader(u, []*api.Host{
		h, {Software: api.Software{Loader: &api.BootLoader{Digest: "b"}}}, {},
		{Software: api.Software{Loader: &api.BootLoader{Digest: "a", Refused: "b"}}},
	})
	if !strings.HasPrefix(u.Notes[0], "up to 1 of 4") || u.Hosts[0].Expected() != defaultDuration+loaderDuration {
		t.Errorf("the plan has %q and %s", u.Notes, u.Hosts[0].Expected())
	}
	h.Availability = api.Available
	h.Software.Running = &release
	h.Software.Phase = api.UpdateCommitted
	h.Software.Target = api.Target{Wanted: &release, Attempt: "1", RestartForLoader: true}
	for state, want := range map[api.LoaderState]string{
		api.LoaderChecking: running, api.LoaderPending: running, api.LoaderTrial: running,
		api.LoaderCurrent: done, api.LoaderFailed: done,
	} {
		hu := &api.HostUpdate{State: running}
		h.Software.Loader.State = state
		observe(hu, h, u, time.Now(), func(*api.HostUpdate) (bool, time.Duration) { return false, 0 })
		if hu.State != want || h.Software.Switching() != (want == running) {
			t.Errorf("with a loader that is %s, the host is %s", state, hu.State)
		}
	}
}

func TestClearIncludesTheLoader(t *testing.T) {
	m, s, _ := cloudSite(t)
	write(t, s, func(tx *store.Tx) {
		h := store.Hosts().Get(tx, "w0")
		h.Software.Loader = &api.BootLoader{State: api.LoaderFailed, Refused: "b"}
		store.Hosts().Put(tx, h)
	})
	h, err := m.Clear(t.Context(), store.Actor{Name: "test"}, "w0", "")
	if err != nil || len(h.Software.Remaining(&h.Software).Cleared) != 1 ||
		len(h.Software.Remaining(&api.Software{}).Cleared) != 0 {
		t.Errorf("got %+v, %v", h, err)
	}
}

// loaderRig is a LoaderAgent with a fake engine. Package test/powercut tests the real one.
type loaderRig struct {
	*LoaderAgent
	phase          updater.Phase
	found          updater.LoaderStatus
	fault          error
	effects, alarm string
}

func (r *loaderRig) Status() updater.State { return updater.State{Phase: r.phase} }

func (r *loaderRig) ReconcileLoader(context.Context) (updater.LoaderStatus, error) {
	return r.found, nil
}

func (r *loaderRig) ArmLoader(context.Context, bool) (bool, error) {
	r.effects += "arm "
	return r.fault == nil, r.fault
}

func (r *loaderRig) ClearLoader(images.Digest) error {
	r.found = updater.LoaderStatus{Pending: true}
	return nil
}

func TestLoaderAgent(t *testing.T) {
	turn := api.Target{RestartForLoader: true}
	pending := updater.LoaderStatus{Pending: true}
	failed := updater.LoaderStatus{Refused: "b"}
	for name, c := range map[string]struct {
		rig              loaderRig
		orders           api.Target
		offline, request bool
		effects, alarm   string
	}{
		"current":      {orders: turn},
		"no turn":      {rig: loaderRig{found: pending}, alarm: "loader-outdated"},
		"turn":         {rig: loaderRig{found: pending}, orders: turn, effects: "drain arm restart "},
		"site is down": {rig: loaderRig{found: pending}, orders: turn, offline: true},
		"on trial":     {rig: loaderRig{found: pending, phase: updater.Trial}, orders: turn},
		"before the update": {rig: loaderRig{found: pending}, alarm: "loader-outdated",
			orders: api.Target{RestartForLoader: true, Wanted: &api.Release{}}},
		"full disk": {rig: loaderRig{found: pending, fault: errors.New("no space")}, orders: turn,
			effects: "drain arm resume ", alarm: "loader-failed"},
		"failed": {rig: loaderRig{found: failed}, orders: turn, request: true, effects: "restart ",
			alarm: "loader-failed"},
		"cleared": {rig: loaderRig{found: failed}, orders: api.Target{Cleared: []images.Digest{"b"}}, request: true,
			effects: "arm restart ", alarm: "loader-outdated"},
		"rescue": {rig: loaderRig{found: updater.LoaderStatus{RescueBoot: true}}, alarm: "rescue-partition-booted"},
	} {
		r := &c.rig
		ctx := t.Context()
		note := func(effect string) error { r.effects += effect + " "; return nil }
		r.phase = cmp.Or(r.phase, updater.Committed)
		r.LoaderAgent = &LoaderAgent{
			Engine: r, Decided: func() bool { return true }, Log: slog.New(slog.DiscardHandler),
			Await:   func(context.Context, time.Time, func() bool) error { return note("drain") },
			Restart: func(context.Context) error { return note("restart") },
			Resume:  func(context.Context) error { return note("resume") },
			Reconcile: func(_ string, list []api.Condition) {
				r.alarm = ""
				for _, c := range list {
					r.alarm += c.Kind
					scenario.SawAlarm(t, c.Kind)
				}
			},
		}
		for n := range 5 {
			_ = r.Report(ctx, &api.Report{Software: api.Software{Phase: api.UpdatePhase(r.phase)}})
			if n == 0 || !c.offline {
				_ = r.Apply(ctx, &api.Orders{Target: c.orders})
			}
			if r.check(ctx) && r.expected() {
				r.takeTurn(ctx)
			}
		}
		if c.request {
			_ = r.Before(r.Restart)(ctx)
		}
		if r.effects != c.effects || r.alarm != c.alarm {
			t.Errorf("%s: got effects %q and alarm %q", name, r.effects, r.alarm)
		}
	}
}
