package control

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/manager/service/group"
	"roost/appliance/server"
	"roost/appliance/store"
)

// groupModule creates the manager of service groups.
func (c *core) groupModule() module {
	m := group.New(group.Config{
		Store: c.store, Log: c.config.Log, Halted: c.isReplaced,
		Restart: func(ctx context.Context, by store.Actor, host string) error {
			_, err := c.host.Restart(ctx, by, host, &api.Restart{Now: true}, false)
			return err
		},
	})
	return module{routes: server.GroupRoutes(m), topic: m.Topic(), run: m.Run}
}
