package control

import (
	"context"
	"fmt"
	"net"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/enrol"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// member returns the id by which this controller claims to be the active one; empty on a seed, which is alone.
func (c *Config) member() string {
	if c.Self == nil {
		return ""
	}
	return c.Self.ID
}

// store says how the store of this controller is opened.
func (c *Config) store() store.Config {
	out := store.Config{
		Dir: c.Dir, Name: memberName, Host: c.member(), URL: c.Registry, Now: c.Now, Log: c.Log,
		Existing: c.existing, Trial: c.trial, OnFatal: c.ends, Unlock: unlock(c.node),
	}
	if c.membership != nil {
		out.Name, out.Peer = c.membership.Member, c.membership.Peer(c.Dir)
	}
	return out
}

// begin records the site, and this controller as a host, unless they are on record. A seed records its site file at
// every start, since it may have been corrected.
func (c *Control) begin(ctx context.Context) error {
	record := func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		first := c.config.Site
		first.Schema = 1
		if site == nil && c.config.existing {
			return fmt.Errorf("%w: it holds no site", store.ErrLost)
		}
		if site == nil || !c.config.own {
			store.Sites().Put(tx, &first)
		}
		if site == nil {
			tx.Audit(store.Actor{Name: "manager/site"}, "found site", "site/"+first.Name, "")
		}
		self := c.config.Self
		if self != nil && (site == nil || store.Hosts().Get(tx, self.ID) != nil) { // else it was removed from the site
			enrol.Found(tx, self, c.config.Config)
			trust.Appoint(tx, self.ID, c.config.Authority.Fingerprint(), c.config.retired)
		}
		return nil
	}
	_, err := c.store.Update(ctx, record)
	return err
}

// joined makes sure that the store of a controller that does not lead is the site's.
func (c *Control) joined(ctx context.Context) error {
	return c.store.View(ctx, func(tx *store.Tx) error {
		if store.Sites().Get(tx, "site") == nil {
			return fmt.Errorf("%w: it holds no site", store.ErrLost)
		}
		return nil
	})
}

// Beside adds what runs only on the active controller, beside the managers.
func (c *Control) Beside(run ...func(context.Context) error) { c.beside = append(c.beside, run...) }

// Run serves the API on listener, and runs the managers while this controller is the active one, until ctx ends or a
// part fails. It closes what Open opened.
func (c *Control) Run(ctx context.Context, listener net.Listener) error {
	defer c.Close()
	if err := c.before.read(ctx, c.store); err != nil {
		c.config.Log.Warn("cannot tell when the site last had quorum", "error", err)
	}
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return c.server.Serve(ctx, listener) })
	for _, m := range c.local {
		group.Go(func() error { m.run(ctx, c.store, c.config.watchdog, c.config.Log); return nil })
	}
	group.Go(func() error { return c.await(ctx) })
	if c.mirror != nil {
		group.Go(func() error { return c.mirror.Run(ctx) })
	}
	group.Go(func() error { return c.lead(ctx) })
	return group.Wait()
}

// await returns why this control plane has to end; nil when ctx ends first.
func (c *Control) await(ctx context.Context) error {
	for {
		select {
		case <-c.over:
			return ErrRestored
		case <-c.grows:
			err := c.grow(ctx)
			if err == nil {
				return errGrows
			}
			if ctx.Err() == nil { // the other one asks again, and the site goes on meanwhile
				c.config.Log.Warn("another controller cannot join the site for now", "error", err)
			}
		case err := <-c.store.Failed():
			return fmt.Errorf("store stopped: %w", err)
		case <-ctx.Done():
			return nil
		}
	}
}

// lead runs, whenever this controller is the active one, what only one may do.
func (c *Control) lead(ctx context.Context) (err error) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	c.store.Lead(ctx, func(active context.Context, epoch store.Active) {
		c.config.Log.Info("this controller is the active one", "epoch", epoch.Epoch)
		if err = c.act(active); err != nil {
			end()
		}
	})
	return err
}

// act runs the parts of the active controller until it is that no longer.
func (c *Control) act(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, m := range c.managers {
		if m.takeOver != nil {
			m.takeOver()
		}
		group.Go(func() error { m.run(ctx, c.store, c.config.watchdog, c.config.Log); return nil })
	}
	if c.backups != nil { // beside the managers, for nobody knows how long it takes
		group.Go(func() error { c.store.Follow(ctx, nil, 0, time.Minute, c.backups.Send); return nil })
	}
	for _, run := range c.beside {
		group.Go(func() error { return run(ctx) })
	}
	return group.Wait()
}
