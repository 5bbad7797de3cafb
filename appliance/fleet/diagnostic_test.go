package fleet

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
)

// TestDiagnosticLinkWaits checks when a controller prepares its link. Its site is an offline member, so it never dials.
func TestDiagnosticLinkWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lostAt atomic.Pointer[time.Time]
		var attempts atomic.Int32
		go DiagnosticLink{
			Outage: func() time.Duration {
				if since := lostAt.Load(); since != nil {
					return time.Since(*since)
				}
				return 0
			},
			Load: func(context.Context) (*Record, string, error) {
				attempts.Add(1)
				return &Record{FleetMembership: api.FleetMembership{Offline: true}}, "controller-0", nil
			},
			Log: slog.New(slog.DiscardHandler),
		}.Run(t.Context())
		attemptsWithin := func(d time.Duration) int32 {
			attempts.Store(0)
			<-time.After(d)
			synctest.Wait()
			return attempts.Load()
		}
		for range 2 {
			if n := attemptsWithin(time.Hour); n > 0 {
				t.Errorf("%d attempts with quorum", n)
			}
			lostAt.Store(new(time.Now()))
			if n := attemptsWithin(api.DiagnosticDelay - time.Second); n > 0 {
				t.Errorf("%d attempts during a short outage", n)
			}
			if attemptsWithin(6*time.Second) == 0 {
				t.Error("no attempt after the delay")
			}
			lostAt.Store(nil)
			attemptsWithin(6 * time.Second)
		}
	})
}
