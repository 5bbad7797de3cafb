package daemon

import (
	"context"

	"roost/appliance/api/poll"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/spec"
)

// firewall connects this host's firewall to its configuration, and returns its loop.
func (d *daemon) firewall(site poll.Site, configuration *config.Agent) func(context.Context) error {
	if d.root != "/" { // the running kernel's network does not belong to another root
		return func(context.Context) error { return nil }
	}
	agent := &firewall.Agent{
		Site: site, Machine: d.machine, Root: d.root, State: d.state, Host: configuration.Host,
		Reconcile: d.faults.Reconcile, Log: d.log,
	}
	c, _ := config.Committed(d.state.Read) // the configuration's agent reports the error
	agent.Open(c)
	apply := configuration.Changed
	configuration.Filter = agent.Try
	configuration.Changed = func(ctx context.Context, c *spec.Config) error {
		agent.Configure(ctx, c)
		return apply(ctx, c)
	}
	return agent.Run
}
