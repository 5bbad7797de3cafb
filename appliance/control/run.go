package control

import (
	"context"
	"fmt"
	"net"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/manager/host/enroll"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// hostID returns the ID under which this controller claims an epoch. It is empty on a seed, which has no peers.
func (c *Config) hostID() string {
	if c.Self == nil {
		return ""
	}
	return c.Self.ID
}

// store returns the configuration of this controller's store.
func (c *Config) store() store.Config {
	out := store.Config{
		Dir: c.Dir, Name: memberName, Host: c.hostID(), URL: c.Registry, Now: c.Now, Log: c.Log,
		Existing: c.existing, Trial: c.trial, OnFatal: c.onFatal, Unlock: unlock(c.hostKey),
	}
	if c.membership != nil {
		out.Name, out.Peer = c.membership.Member, c.membership.Peer(c.Dir)
	}
	return out
}

// bootstrap writes the site record and this controller's host record, unless they exist. A seed writes its site file
// at every start, because it may have been corrected.
func (c *Control) bootstrap(ctx context.Context) error {
	record := func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		first := c.config.Site
		first.Schema = 1
		if site == nil && c.config.existing {
			return fmt.Errorf("%w: it holds no site", store.ErrLost)
		}
		if site == nil || !c.config.ownsDepot {
			store.Sites().Put(tx, &first)
		}
		if site == nil {
			tx.Audit(store.Actor{Name: "manager/site"}, "found site", "site/"+first.Name, "")
			if err := c.config.joinFleet(tx); err != nil {
				return err
			}
		}
		self := c.config.Self
		// unless it was removed from the site
		if self != nil && (site == nil || store.Hosts().Get(tx, self.ID) != nil) {
			enroll.Bootstrap(tx, self, c.config.Config)
			trust.RegisterAuthority(tx, self.ID, c.config.Authority.Fingerprint(), c.config.retired)
		}
		return nil
	}
	_, err := c.store.Update(ctx, record)
	return err
}

// checkSite verifies that a standby controller's store contains the site.
func (c *Control) checkSite(ctx context.Context) error {
	return c.store.View(ctx, func(tx *store.Tx) error {
		if store.Sites().Get(tx, "site") == nil {
			return fmt.Errorf("%w: it holds no site", store.ErrLost)
		}
		return nil
	})
}

// RunWhileActive registers tasks that run only on the active controller, alongside the managers.
func (c *Control) RunWhileActive(run ...func(context.Context) error) {
	c.whileActive = append(c.whileActive, run...)
}

// Run serves the API on listener, and runs the managers while this controller is active. It returns when ctx ends or a
// part fails, and closes the control plane.
func (c *Control) Run(ctx context.Context, listener net.Listener) error {
	defer c.Close()
	if err := c.predecessor.read(ctx, c.store); err != nil {
		c.config.Log.Warn("cannot determine when the site last had quorum", "error", err)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return c.server.Serve(ctx, listener) })
	for _, m := range c.local {
		group.Go(func() error { m.run(ctx, c.store, c.config.watchdog, c.config.Log); return nil })
	}
	group.Go(func() error { return c.awaitStop(ctx) })
	if c.mirror != nil {
		group.Go(func() error { return c.mirror.Run(ctx) })
	}
	if c.config.ownsDepot {
		group.Go(func() error { return c.usage.Replicate(ctx) })
		group.Go(func() error { return c.images.Run(ctx) })
		group.Go(func() error { return c.vmImages.Prune(ctx) })
	}
	group.Go(func() error { return c.lead(ctx) })
	return group.Wait()
}

// awaitStop returns the reason why this control plane must stop, or nil when ctx ends.
func (c *Control) awaitStop(ctx context.Context) error {
	for {
		select {
		case <-c.restoreDone:
			return ErrRestored
		case <-c.joinRequested:
			err := c.grow(ctx)
			if err == nil {
				return errGrows
			}
			if ctx.Err() == nil { // the other controller retries, and the site keeps running
				c.config.Log.Warn("another controller cannot join the site for now", "error", err)
			}
		case err := <-c.store.Failed():
			return fmt.Errorf("store stopped: %w", err)
		case <-ctx.Done():
			return nil
		}
	}
}

// lead runs the active controller's tasks whenever this controller is the leader.
func (c *Control) lead(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	c.store.Lead(ctx, func(active context.Context, epoch store.Active) {
		c.config.Log.Info("this controller is the active one", "epoch", epoch.Epoch)
		if err = c.runActive(active); err != nil {
			cancel()
		}
	})
	return err
}

// runActive runs the active controller's tasks until it loses leadership.
func (c *Control) runActive(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, m := range c.managers {
		if m.takeOver != nil {
			m.takeOver()
		}
		group.Go(func() error { m.run(ctx, c.store, c.config.watchdog, c.config.Log); return nil })
	}
	if c.backups != nil { // not a manager, because it has no time limit
		group.Go(func() error { c.store.Follow(ctx, nil, 0, time.Minute, c.sendBackup); return nil })
	}
	for _, run := range c.whileActive {
		group.Go(func() error { return run(ctx) })
	}
	return group.Wait()
}
