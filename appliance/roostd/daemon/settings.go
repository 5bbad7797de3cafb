package daemon

import (
	"context"

	"roost/appliance/linux"
	"roost/appliance/linux/egress"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/settings"
	"roost/appliance/manager/fault/journal"
	"roost/appliance/spec"
)

// settings returns the loops that apply the settings of this host's operating system.
func (d *daemon) settings(host string) (*settings.Agent, *journal.Forwarder) {
	c, _ := config.Committed(d.state.Read) // the configuration's agent reports the error
	d.inUse.Store(c)
	logs := &journal.Forwarder{
		Config: d.inUse.Load, State: d.state, Log: d.log,
		Egress: &egress.Policy{Root: d.root, Config: func() (*spec.Config, error) { return d.inUse.Load(), nil }},
	}
	return &settings.Agent{
		Root: d.root, Machine: d.machine, State: d.state, Host: host, Controller: d.isController,
		Contained: d.boot.Contained(), Config: d.inUse.Load, SyslogError: logs.Err, Reconcile: d.faults.Reconcile,
		Log: d.log,
	}, logs
}

// Kernel applies the configured modules and sysctls, outside the daemon's sandbox.
func Kernel(ctx context.Context) error {
	machine := linux.Machine{Root: "/"}
	boot, err := machine.Boot()
	if err != nil {
		return err
	}
	return settings.Kernel{Root: "/", Contained: boot.Contained(), Run: machine.Run}.Apply(ctx)
}
