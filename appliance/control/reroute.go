package control

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/manager/service/reroute"
	"roost/appliance/store"
)

// rerouteActor requests the switchover from a controller that has lost the first network.
const rerouteActor = "manager/network"

func (c *Control) rerouteModule() module {
	m := &reroute.Manager{
		Polls: poll.NewServer[reroute.Status, reroute.Orders](), Store: c.store, Host: c.config.hostID(),
		Log: c.config.Log,
		Handover: func(ctx context.Context, host string) error {
			_, err := c.handover(ctx, store.Actor{Name: rerouteActor}, &api.Handover{Host: host})
			return err
		},
	}
	return module{topic: m.Topic(), run: m.Run}
}
