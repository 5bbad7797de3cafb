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

// manager is one manager of the site as the control plane runs it: a function that compares what is wanted with the
// facts, in any order, any number of times.
type manager struct {
	name    string
	ensure  func(context.Context) error
	follows []string      // kinds of records after whose change ensure is called; none: only time counts
	pause   time.Duration // between two calls, however much changes
	every   time.Duration // call it at least this often

	takeOver func() // called when this controller becomes the active one; may be nil
}

// run calls ensure until ctx ends. What it fails to do, it does at its next call.
func (m *manager) run(ctx context.Context, s *store.Store, watchdog *linux.Watchdog, log *slog.Logger) {
	expect := watchdog.Part(m.name)
	defer expect(0)
	s.Follow(ctx, m.follows, m.pause, m.every, func(ctx context.Context) {
		if err := m.ensure(ctx); err != nil && ctx.Err() == nil {
			log.Warn("a manager failed and will try again", "manager", m.name, "error", err)
		}
		expect(m.every + linux.RoundLimit)
	})
}

// Ensure runs every manager once.
func (c *Control) Ensure(ctx context.Context) error {
	var all []error
	for _, m := range slices.Concat(c.managers, c.local) {
		if err := m.ensure(ctx); err != nil {
			all = append(all, fmt.Errorf("%s: %w", m.name, err))
		}
	}
	return errors.Join(all...)
}
