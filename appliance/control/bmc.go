package control

import (
	"context"
	"time"

	"roost/appliance/manager/host"
	"roost/appliance/manager/host/bmc"
)

func (c *core) newBMCs() *bmc.Manager {
	config := bmc.Config{
		Store: c.store, Self: c.config.hostID(), Allow: c.config.Allow, Blockers: host.PowerBlockers,
		Event: c.faults.AppendMessage, Log: c.config.Log,
	}
	return bmc.New(config)
}

// bmcModule polls the BMCs from the active controller, and checks them daily from the others.
func (c *Control) bmcModule() module {
	check := func(ctx context.Context) error { return c.bmcs.CheckStandby(ctx, c.store.IsLeader()) }
	return module{run: c.bmcs.Run, localLoops: []loop{{name: "BMC checks", reconcile: check, every: time.Minute}}}
}
