package daemon

import (
	"context"
	"errors"

	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/linux/ethtool"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/supplicant"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// configuration returns the agent that applies this host's configuration.
func (d *daemon) configuration(id *trust.Identity, site *client.Client, components *component.Agent) *config.Agent {
	agent := &config.Agent{
		State:  d.state,
		Rename: func(name string) error { return id.Rename(d.identity, name) },
		Changed: func(ctx context.Context, c *spec.Config) error {
			components.Configure(c)
			d.inUse.Store(c)
			return d.apply(ctx, c)
		},
		Hardware: d.inventoryWithLinks, Reconcile: d.faults.Reconcile, Host: id.Assignment.Host, Log: d.log,
		Joins: id.Assignment.Authority == "",
	}
	if d.root == "/" { // the running kernel's network does not belong to another root
		agent.Network = &config.Kernel{Site: site, Controller: d.isController, Contained: d.boot.Contained()}
		agent.Drivers = ethtool.Kernel{}
		agent.Authenticate = supplicant.Supplicants{Root: d.root, Machine: d.machine}.Apply
	}
	agent.Load()
	return agent
}

// keepLease returns the loop that renews the DHCP lease of a controller's address. No other host turns one into a
// static address.
func (d *daemon) keepLease(agent *config.Agent) func(context.Context) error {
	if !d.isController || agent.Network == nil {
		return func(context.Context) error { return nil }
	}
	d.faults.Expect(config.LeaseSource)
	return agent.KeepLease
}

// apply writes the files of a newly committed configuration, and reloads the services that use them.
func (d *daemon) apply(ctx context.Context, c *spec.Config) error {
	stale := config.StaleLinks(d.root, c)
	errs := []error{d.machine.DeleteLinks(stale)} // before their files, which are the only record of them
	units, err := config.Update(d.root, c, siteValues(d.root, d.log), d.log)
	errs = append(errs, err)
	for _, unit := range units {
		if unit == config.Networkd && len(stale) > 0 { // a reload would not attach the links to the new ones
			errs = append(errs, d.machine.StartUnit(ctx, unit))
			continue
		}
		state, err := d.machine.UnitState(ctx, unit)
		if err == nil && state != "inactive" { // an inactive unit reads them when it starts
			err = d.machine.Reload(ctx, unit)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
