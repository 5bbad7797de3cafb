package control

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/manager/service/group"
	"roost/appliance/store"
)

// addGroups creates the manager of service groups. A seed does not run it.
func (c *Control) addGroups() {
	c.groups = group.New(group.Config{
		Store: c.store, Log: c.config.Log, Halted: c.isReplaced,
		Restart: func(ctx context.Context, by store.Actor, host string) error {
			_, err := c.host.Restart(ctx, by, host, &api.Restart{Now: true}, false)
			return err
		},
	})
	if c.config.ownsDepot {
		c.topics[group.Topic] = c.groups
		c.RunWhileActive(c.groups.Run)
	}
}
