package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"roost/appliance/linux"
	"roost/appliance/store"
)

// manager is a reconcile loop. Its function compares spec and status, and must be idempotent and independent of the
// order in which managers run.
type manager struct {
	name      string
	reconcile func(context.Context) error
	watches   []string      // kinds of records whose changes trigger a call; none: only the interval
	pause     time.Duration // minimum time between calls
	every     time.Duration // maximum time between calls

	takeOver func() // called when this controller becomes active; may be nil
}

// run reconciles until ctx ends. The next call retries anything that failed.
func (m *manager) run(ctx context.Context, s *store.Store, watchdog *linux.Watchdog, log *slog.Logger) {
	expect := watchdog.Part(m.name)
	defer expect(0)
	s.Follow(ctx, m.watches, m.pause, m.every, func(ctx context.Context) {
		if err := m.reconcile(ctx); err != nil && ctx.Err() == nil {
			log.Warn("reconcile failed; retrying", "manager", m.name, "error", err)
		}
		expect(m.every + linux.RoundLimit)
	})
}

// Ensure reconciles once with every manager.
func (c *Control) Ensure(ctx context.Context) error {
	var all []error
	for _, m := range slices.Concat(c.managers, c.local) {
		if err := m.reconcile(ctx); err != nil {
			all = append(all, fmt.Errorf("%s: %w", m.name, err))
		}
	}
	return errors.Join(all...)
}
