package host

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
)

func TestAwaitBlockersAndMoves(t *testing.T) {
	const never = 100 * time.Hour
	for name, test := range map[string]struct {
		blocked, moving, withdrawn time.Duration // until then
		orders                     api.Orders    // sent after 5 minutes
		want                       time.Duration
	}{
		"a blocker has no limit":  {blocked: 9 * time.Hour, want: 9 * time.Hour},
		"workloads move after it": {blocked: time.Minute, moving: 70 * time.Second, want: 70 * time.Second},
		"a move has a limit":      {moving: never, want: moveLimit},
		"force still moves": {blocked: never, moving: 6 * time.Minute, want: 6 * time.Minute,
			orders: api.Orders{HostOrders: api.HostOrders{Restart: &api.Restart{ID: "1", Force: true}}}},
		"an update despite Ceph": {blocked: never, want: 5*time.Minute + pollInterval,
			orders: api.Orders{Target: api.Target{Disrupt: true}}},
		"now ends a move": {moving: never, want: 5*time.Minute + time.Millisecond,
			orders: api.Orders{HostOrders: api.HostOrders{Restart: &api.Restart{ID: "1", Now: true}}}},
		"withdrawn": {blocked: never, withdrawn: time.Hour, want: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				until := func(d time.Duration) []string {
					if time.Since(start) < d {
						return []string{"not yet"}
					}
					return nil
				}
				r := restartsOf(t, memoryFiles{}, "b1", nil, nil)
				r.Ask = func(context.Context) api.RestartImpact {
					return api.RestartImpact{Blockers: until(test.blocked), Moves: []string{"pods"}}
				}
				r.Move = func(context.Context) []string { return until(test.moving) }
				send := func() { _ = r.Apply(t.Context(), &test.orders) }
				defer time.AfterFunc(5*time.Minute+time.Millisecond, send).Stop()
				wanted := func() bool { return test.withdrawn == 0 || until(test.withdrawn) != nil }
				err := r.Await(t.Context(), start, wanted)
				took := time.Since(start).Round(time.Second)
				if took != test.want.Round(time.Second) || errors.Is(err, ErrWithdrawn) != (test.withdrawn > 0) {
					t.Errorf("returned %v after %s, want %s", err, took, test.want)
				}
			})
		})
	}
}

// TestCordonOfRestart checks that the cordon lasts until the next boot is not on trial, and that a lock outlasts it.
func TestCordonOfRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		files := memoryFiles{}
		node := &berth{}
		boot := func(trial bool, during func(*Locks)) bool {
			l := &Locks{Workloads: node, Files: files, Log: slog.New(slog.DiscardHandler)}
			l.OnTrial = func() bool { return trial }
			if err := l.Load(); err != nil {
				t.Fatal(err)
			}
			during(l)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			_ = l.Run(ctx)
			return node.cordoned
		}
		move := func(l *Locks) { node.cordoned = l.BeginMove() == nil }
		idle := func(*Locks) {}
		if !boot(false, move) || !boot(true, idle) || boot(false, idle) {
			t.Error("want a cordon before the restart and during the trial, and none afterward")
		}
		locked := func(l *Locks) {
			move(l)
			_ = l.Apply(t.Context(), &api.Orders{HostOrders: api.HostOrders{Lock: &api.Lock{ID: "7"}}})
			_ = l.EndMove(t.Context())
		}
		if !boot(false, locked) || !boot(false, idle) {
			t.Error("a restart has ended a lock")
		}
	})
}
