package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"

	"golang.org/x/sync/errgroup"

	"roost/appliance/store"
)

// run serves the API on listener, and runs the modules. It returns when ctx ends or a part fails. awaitStop is such a
// part: it returns the reason why this control plane must stop, or nil when its context ends.
func (c *core) run(ctx context.Context, listener net.Listener, awaitStop func(context.Context) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return c.server.Serve(ctx, listener) })
	for _, m := range c.modules {
		for _, l := range m.localLoops {
			group.Go(func() error {
				c.runLoop(ctx, l)
				return nil
			})
		}
		if m.runLocal != nil {
			group.Go(func() error { return m.runLocal(ctx) })
		}
	}
	group.Go(func() error { return awaitStop(ctx) })
	group.Go(func() error { return c.lead(ctx) })
	return group.Wait()
}

func (c *core) runLoop(ctx context.Context, l loop) {
	l.run(ctx, c.store, c.config.watchdog, c.config.Log)
}

// lead runs the active controller's tasks whenever this controller is the leader.
func (c *core) lead(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.store.Lead(ctx, func(ctx context.Context, active store.Active) {
		c.config.Log.Info("this controller is the active one", "epoch", active.Epoch)
		err = runActive(ctx, c.modules, active.Epoch, c.runLoop)
		if err != nil {
			cancel()
		}
	})
	return err
}

// Ensure reconciles once with every loop: first those of the active controller, then those of every controller.
func (c *core) Ensure(ctx context.Context) error {
	var active, local []loop
	for _, m := range c.modules {
		active = append(active, m.loops...)
		local = append(local, m.localLoops...)
	}
	var all []error
	for _, l := range slices.Concat(active, local) {
		if err := l.reconcile(ctx); err != nil {
			all = append(all, fmt.Errorf("%s: %w", l.name, err))
		}
	}
	return errors.Join(all...)
}
