package control

import (
	"context"
	"time"

	"roost/appliance/manager/host"
	"roost/appliance/manager/host/bmc"
)

func (c *Control) newBMCs() *bmc.Manager {
	config := bmc.Config{
		Store: c.store, Self: c.config.hostID(), Allow: c.config.Allow, Blockers: host.PowerBlockers,
		Event: c.faults.AppendMessage, Log: c.config.Log,
	}
	return bmc.New(config)
}

// watchBMCs registers the polls of the active controller, and the daily checks of the others.
func (c *Control) watchBMCs() {
	c.RunWhileActive(c.bmcs.Run)
	check := func(ctx context.Context) error { return c.bmcs.CheckStandby(ctx, c.store.IsLeader()) }
	c.local = append(c.local, manager{name: "BMC checks", reconcile: check, every: time.Minute})
}
