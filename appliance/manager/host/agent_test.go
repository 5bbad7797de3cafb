package host

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/linux"
	"roost/appliance/trust"
	"roost/images"
)

// unreachable is a host whose site does not answer; called counts its attempts.
func unreachable(t *testing.T, called *int, parts ...Part) *Agent {
	t.Helper()
	id := &trust.Identity{Assignment: &api.Assignment{Controllers: []string{"https://10.0.0.1:7443"}}}
	site, err := Connect(id, nil, func(c *client.Config) {
		c.Root = nil
		c.Pin = images.DigestOf(nil)
		c.Dial = func(context.Context, string, string) (net.Conn, error) {
			*called++
			return nil, errors.New("nobody there")
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return &Agent{
		Site:     site,
		Parts:    parts,
		Hardware: func() (*api.Inventory, error) { return &api.Inventory{}, nil },
		Log:      slog.New(slog.DiscardHandler),
	}
}

// TestHangingGateIsReported has a host whose facts take as long as they may: the site must hear of it all the same.
func TestHangingGateIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		called := 0
		a := unreachable(t, &called, Facts(func(ctx context.Context, _ *api.Report) error { <-ctx.Done(); return nil }))
		if _, err := a.heartbeat(t.Context()); called == 0 {
			t.Errorf("the site is not told: %v", err)
		}
	})
}

// TestStuckAgentStopsFeeding has a host whose facts never come, as when a disk hangs: the watchdog must miss its beat.
func TestStuckAgentStopsFeeding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		watchdog := linux.NewWatchdog(time.Now, slog.New(slog.DiscardHandler))
		called := 0
		stuck := false
		release := make(chan struct{})
		a := unreachable(t, &called, Facts(func(context.Context, *api.Report) error {
			if stuck {
				<-release
			}
			return nil
		}))
		a.Alive = watchdog.Loop("heartbeat")
		done := make(chan error)
		go func() { done <- a.Run(ctx) }()
		time.Sleep(10 * linux.RoundLimit)
		if !watchdog.Alive() || called == 0 {
			t.Errorf("a host that works is taken for stuck, after %d calls", called)
		}
		stuck = true
		time.Sleep(linux.RoundLimit + time.Minute)
		if watchdog.Alive() {
			t.Error("a stuck host is taken for alive")
		}
		close(release)
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// TestSecondTry: the first report without an answer is repeated soon; after that the host keeps its beat.
func TestSecondTry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		called := 0
		start := time.Now()
		var reports []time.Duration
		ctx, cancel := context.WithTimeout(t.Context(), 2*defaultInterval)
		defer cancel()
		a := unreachable(t, &called, Facts(func(context.Context, *api.Report) error {
			reports = append(reports, time.Since(start))
			return nil
		}))
		err := a.Run(ctx)
		want := []time.Duration{0, quickRetry, quickRetry + defaultInterval}
		if err != nil || !slices.Equal(reports, want) {
			t.Errorf("reports after %v, want %v: %v", reports, want, err)
		}
	})
}
