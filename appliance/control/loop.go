package control

import (
	"context"
	"log/slog"
	"time"

	"roost/appliance/linux"
	"roost/appliance/store"
)

// loop is a reconcile loop. Its function compares spec and status, and must be idempotent and independent of the
// order in which loops run.
type loop struct {
	name      string
	reconcile func(context.Context) error
	watches   []string      // kinds of records whose changes trigger a call; none: only the interval
	pause     time.Duration // minimum time between calls
	every     time.Duration // maximum time between calls

	takeOver func() // called when this controller becomes active; may be nil
}

// run reconciles until ctx ends. The next call retries anything that failed.
func (l *loop) run(ctx context.Context, s *store.Store, watchdog *linux.Watchdog, log *slog.Logger) {
	expect := watchdog.Part(l.name)
	defer expect(0)
	s.Follow(ctx, l.watches, l.pause, l.every, func(ctx context.Context) {
		if err := l.reconcile(ctx); err != nil && ctx.Err() == nil {
			log.Warn("reconcile failed; retrying", "manager", l.name, "error", err)
		}
		expect(l.every + linux.RoundLimit)
	})
}
