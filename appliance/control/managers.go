package control

import (
	"context"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes"
	"roost/appliance/manager/config"
	"roost/appliance/manager/fault/notify"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/software"
	"roost/appliance/operation"
	"roost/appliance/trust"
)

// newBaseManagers creates the managers that are the same on a seed and a controller, and that all others build on.
func (c *core) newBaseManagers(ctx context.Context) {
	c.roster = &bootPolicy{store: c.store, log: c.config.Log}
	c.trust = trust.New(c.store, c.config.Authority)
	if err := c.trust.LoadAuthority(ctx); err != nil {
		c.config.Log.Warn("cannot load the renewed authority", "error", err)
	}
	c.configs = config.New(config.Config{
		Store: c.store, Host: c.config.hostID(), Root: c.config.root, Initial: c.config.Config,
		Restarts: plannedRestarts, Allow: c.config.Allow, FormerDefaults: kubernetes.FormerDefaults,
		Released: software.Released, Trial: trialWarnings, Log: c.config.Log,
	})
	c.host = host.New(host.Config{
		Store: c.store, Active: c.config.hostID(), Interval: c.config.Heartbeat, Offline: c.config.Offline,
		Now: c.config.Now, UPS: c.readUPS, Log: c.config.Log,
	})
	c.components = component.New(component.Config{
		Store: c.store, Authorities: authorities(c.config.Authority), Site: c.configs.Components, Now: c.config.Now,
		Log: c.config.Log,
	})
	c.messages = notify.New(notify.Config{
		Store: c.store, Allow: c.config.Allow, Egress: c.config.egress, Log: c.config.Log,
	})
}

// enrollConfig returns the configuration of the enrollment, which installs the releases of site.
func (c *core) enrollConfig(site software.Depot) enroll.Config {
	e := c.config.Enroll
	e.Store = c.store
	e.Authority = c.config.Authority
	e.Depot = site
	e.Registry = c.config.Registry
	e.ReleaseLock = &c.releaseLock
	e.Removable = c.removable
	e.Connect = c.configs.Connect
	e.Authorize = c.configs.Authorize
	e.Replaced = bmc.Transfer
	e.Now = c.config.Now
	e.Log = c.config.Log
	return e
}

// softwareConfig returns the configuration of updates. own is the local depot, and site the view of all depots.
func (c *core) softwareConfig(own, site software.Depot) software.Config {
	return software.Config{
		Store: c.store, Depot: own, Site: site, Keys: c.config.Keys, ReleaseLock: &c.releaseLock,
		Controllers: c.controllers, Handover: c.store.Handover, Peers: c.config.peers,
		Now: c.config.Now, Log: c.config.Log,
	}
}

func (c *core) configurationModule() module {
	return module{loops: []loop{{
		name: "configuration", reconcile: c.configs.Ensure, watches: []string{"siteconfig", "config"},
		pause: time.Second, every: time.Hour,
	}}}
}

func (c *core) hostModule() module {
	return module{machines: []operation.Machine{host.Operations()}, loops: []loop{
		{name: "enrolment", reconcile: c.enroll.Ensure, every: time.Minute, takeOver: c.enroll.TakeOver},
		{name: "hosts", reconcile: c.host.Ensure, every: time.Second, takeOver: c.host.TakeOver},
	}}
}

func (c *core) softwareModule() module {
	return module{
		operations: []operation.Source{c.software.OperationSource()},
		machines:   []operation.Machine{software.Stagings()},
		loops: []loop{
			{
				name: "updates", reconcile: c.software.Ensure, watches: []string{"host", "update", "alarm"},
				pause: 20 * time.Millisecond, every: 10 * time.Second, takeOver: c.software.TakeOver,
			},
			{name: "copies", reconcile: c.software.CountCopies, every: 5 * time.Second},
			{name: "releases", reconcile: c.software.Tidy, every: time.Minute},
		},
	}
}

// bootPolicyModule keeps the boot server's policy current on standby controllers too, for a fast failover.
func (c *core) bootPolicyModule() module {
	return module{localLoops: []loop{{
		name: "boot server", reconcile: c.roster.Ensure, watches: []string{"host", "site", "config", "release"},
		pause: 100 * time.Millisecond, every: time.Minute,
	}}}
}
