package daemon

import (
	"context"

	"roost/appliance/linux/egress"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/ups"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// ups returns the agent that follows the site's UPS, and lets it decide how a shutdown for an outage ends this boot.
func (d *daemon) ups(id *trust.Identity, restarts *host.Restarts) (*ups.Agent, error) {
	transport, err := host.ConnectEach(id, d.identity)
	if err != nil {
		return nil, err
	}
	agent := &ups.Agent{
		Root: d.root, Boot: d.bootID, Files: d.state, Shutdowns: d.shutdowns, Uptime: d.machine.Uptime, Log: d.log,
		Peers: ups.Peers{Transport: transport, URLs: func() []string { return host.Controllers(id, d.identity) }}.Read,
		Config: func() *spec.UPS {
			if c := d.inUse.Load(); c != nil {
				return c.UPS
			}
			return nil
		},
	}
	if d.isController {
		agent.Device = &ups.NUT{
			Root: d.root, Host: id.Assignment.Name, Machine: d.machine, Dialer: egress.Guard{}.Dialer(),
		}
	}
	powerOff := restarts.PowerOff
	restarts.PowerOff = func(ctx context.Context) error {
		if order, _ := d.shutdowns.Current(); !order.Outage {
			return powerOff(ctx)
		}
		if !agent.MayPowerOff(ctx) {
			return restarts.Reboot(ctx)
		}
		d.setWakeAlarm()
		return powerOff(ctx)
	}
	return agent, agent.Load()
}

func (d *daemon) setWakeAlarm() {
	if d.boot.Contained() { // the clock belongs to another machine
		return
	}
	if err := d.machine.WakeAfter(ups.WakeDelay); err != nil {
		d.log.Warn("this host stays off unless the UPS cycles its output", "error", err)
	}
}
