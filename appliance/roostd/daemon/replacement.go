package daemon

import (
	"context"
	"sync"
	"time"

	"roost/appliance/component"
	"roost/appliance/control"
	"roost/appliance/linux/vip"
	"roost/appliance/manager/config"
	"roost/images/sleep"
)

const (
	replacedState    = "REPLACED by another machine. Workloads and backups are stopped. Turn this machine off."
	replacedInterval = 5 * time.Second
	alarmDelivery    = 30 * time.Second // time for which a host stays on the network after it has raised the alarm
)

// stopIfReplaced keeps the workloads of a controller stopped once another machine has replaced it. The control plane
// stops the service groups. If the replacement is undone, the host restarts.
func (d *daemon) stopIfReplaced(ctx context.Context, components *component.Agent) error {
	var delay time.Duration
	for ; !d.replaced.Load(); d.replaced.Store(control.Replaced(d.root)) {
		delay = alarmDelivery
		if !d.isController || !sleep.Aligned(ctx, replacedInterval) {
			return nil
		}
	}
	d.machine.Console("roost: this host was " + replacedState)
	var yielding sync.WaitGroup
	defer yielding.Wait()
	yielding.Go(func() {
		for ; d.root == "/" && sleep.For(ctx, delay); delay = replacedInterval {
			d.yieldAddresses(ctx)
		}
	})
	for again := true; again; again = sleep.For(ctx, replacedInterval) {
		if left := components.Halt(ctx); len(left) > 0 {
			d.log.Info("stopping workloads, because this host was replaced", "left", left)
		}
		if !control.Replaced(d.root) {
			d.log.Info("restarting, because the replacement was undone", "error", d.machine.Reboot(ctx))
		}
	}
	return nil
}

// yieldAddresses leaves each network in which the replacement has this host's address.
func (d *daemon) yieldAddresses(ctx context.Context) {
	c, _ := config.Committed(d.state.Read) // the agent reports the error
	if c == nil {
		return
	}
	for _, i := range c.Flat().Interfaces {
		for _, p := range i.Prefixes() {
			if err := vip.Yield(ctx, p.Addr()); err != nil && ctx.Err() == nil {
				d.log.Warn("cannot leave the address to the replacement", "address", p, "error", err)
			}
		}
	}
}
