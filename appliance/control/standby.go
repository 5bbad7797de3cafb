package control

import (
	"context"
	"sync"
	"sync/atomic"

	"roost/appliance/store"
)

// openStore opens the store. A controller that has to wait for quorum runs [Config.standBy] in the meantime.
func (c *Config) openStore(ctx context.Context) (*store.Store, error) {
	config := c.store()
	if c.listen != nil {
		config.Standby = func(ctx context.Context, local *store.Store) {
			if err := c.standBy(ctx, local); err != nil && ctx.Err() == nil {
				c.Log.Warn("cannot use the local copy of the store without quorum", "error", err)
			}
		}
	}
	return store.Open(ctx, config)
}

// standBy serves reads from the local copy of the store, also to the hub, and notifies receivers of the missing quorum,
// until ctx ends. Nothing else of a control plane runs: no manager of the site, boot server, virtual IP, backup or
// gateway.
func (c *Config) standBy(ctx context.Context, local *store.Store) error {
	control := &Control{core: core{config: *c, store: local}}
	stale := new(atomic.Bool)
	defer func() {
		control.store = nil // store.Open owns it
		control.Close()
	}()
	stale.Store(true)
	opening := local.AllowStale(ctx, stale)
	if err := control.checkSite(opening); err != nil {
		return err
	}
	if err := control.assemble(opening); err != nil {
		return err
	}
	c.Log.Warn("no quorum yet: serving reads from the local copy of the store")
	var group sync.WaitGroup
	defer group.Wait() // receivers are notified even if the API fails
	for _, l := range []loop{control.watchStore(), control.watchQuorum(true)} {
		group.Go(func() { control.runLoop(ctx, l) })
	}
	group.Go(func() { control.runDiagnosticLink(ctx) }) // it always returns nil
	listener, err := c.listen()
	if err == nil {
		err = control.server.Serve(ctx, listener)
	}
	if err != nil && ctx.Err() == nil {
		c.Log.Warn("cannot serve the API without quorum", "error", err)
	}
	return nil
}
