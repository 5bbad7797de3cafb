package control

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/manager/service/quorum"
	"roost/appliance/manager/software"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
)

func (c *Control) newQuorum() *quorum.Manager {
	return quorum.New(quorum.Config{
		Store: c.store, Host: c.config.Self.ID,
		Secrets: func(ctx context.Context) (component.Secrets, error) { return c.components.Secrets(ctx, quorum.Name) },
		Listen: func() {
			select {
			case c.joinRequested <- struct{}{}:
			default: // already requested
			}
		},
		Encrypt: c.enableEncryption, Share: c.share,
		Now: c.config.Now, Log: c.config.Log,
	})
}

func (c *Control) quorumModule() module {
	return module{loops: []loop{{
		name: "controllers", reconcile: c.ensureControllers, watches: []string{"vote", "host"}, pause: time.Second,
		every: 5 * time.Second,
	}}}
}

// ensureControllers reconciles the cluster's membership, and lists each controller's URL in the site record.
func (c *Control) ensureControllers(ctx context.Context) error {
	if err := c.share(ctx, ""); err != nil { // a controller that joined before its first report may have no key
		return err
	}
	if err := c.quorum.Ensure(ctx); err != nil && !api.Busy.In(err) {
		return err
	}
	if err := c.ensureEncryption(ctx); err != nil {
		return err
	}
	missing := false
	list := func(tx *store.Tx) error {
		site := store.Sites().Get(tx, "site")
		if c.config.membership == nil && site != nil && len(site.Controllers) == 1 {
			moveController(tx, c.config.Self.ID, site.Controllers[0], c.config.Registry)
		}
		for _, member := range quorum.Serving(tx) {
			moveController(tx, member.Host, trust.ControllerURL(tx, member.Host), member.URL)
			trust.AddController(tx, member.Host, member.URL)
		}
		missing = tx.Changed()
		return nil
	}
	if err := c.store.View(ctx, list); err != nil || !missing {
		return err
	}
	_, err := c.store.Update(ctx, list)
	return err
}

// moveController replaces the URL of a controller on a site with subnets, unless it has a DNS name.
func moveController(tx *store.Tx, host, from, to string) {
	_, subnets := store.Configs().Peek(tx, host).RoleAddress(spec.RoleManagement)
	if subnets && from != to && len(component.Controllers([]string{from})) > 0 {
		trust.MoveController(tx, host, from, to)
		software.MoveCopies(tx, from, to)
	}
}

// controllers returns the voters and their health, from which the update manager decides which may restart.
func (c *core) controllers(ctx context.Context) software.Controllers {
	members := c.store.Members(ctx)
	if len(members) < 2 {
		return software.Controllers{}
	}
	out := software.Controllers{Votes: map[string]bool{}}
	for _, m := range members {
		if m.IsLeader {
			out.Active = m.Name
		}
		if !m.Learner {
			out.Votes[m.Name] = m.Reachable
		}
	}
	return out
}
