package ceph

import (
	"time"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/coordinator"
	"roost/appliance/component/ceph/keystore"
	"roost/appliance/component/ceph/monitor"
	"roost/appliance/component/ceph/osd"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/restart"
	"roost/appliance/component/ceph/units"
)

// reconciler has the parts of the agent for one plan, and the steps that combine them.
type reconciler struct {
	plan.Plan
	cache       *client.Cache
	issued      *keystore.Keys
	records     *osd.Store
	history     *history
	coordinator *coordinator.Coordinator
	Machine     units.Machine
	Now         func() time.Time

	inventory  *osd.Inventory
	osds       *osd.Daemons
	restarter  *osd.Restarter
	remover    *osd.Remover
	supervisor *osd.Supervisor
	monitor    *monitor.Daemon
	rebuilder  *monitor.Rebuilder
	users      *userKeeper
	services   *services
	gateway    *gatewayDaemon
	fileSystem *fileSystemDaemon
	repairer   *repairer
	stopper    *restart.Checker
	term       *coordinator.Term
}

// reconciler connects the parts for a plan.
func (a *Agent) reconciler(p plan.Plan) *reconciler {
	run := a.runner()
	r := &reconciler{
		Plan: p, cache: a.cache, records: a.records, history: &a.history, coordinator: &a.coordinator,
		Machine: a.Machine, Now: a.Now,
	}
	r.issued = &keystore.Keys{Plan: p, Files: a.Keys, Join: a.Join, DiskKeys: &a.diskKeys}
	r.term = &coordinator.Term{
		Plan: p, Client: a.client, Cache: a.cache, Issued: r.issued, Programs: a.Machine,
		EpochOf: a.EpochOf, Complete: a.Complete, Now: a.Now, Log: a.Log,
	}
	r.stopper = &restart.Checker{Plan: p, Client: a.client, Cache: a.cache, Verdicts: &a.stops, Now: a.Now}

	r.inventory = &osd.Inventory{
		Plan: p, Records: a.records, Inspector: a.inspector, Cache: a.cache, Issued: r.issued,
		Refusals: &a.refusals, EncryptsAll: a.EncryptsAll,
	}
	r.osds = &osd.Daemons{
		Plan: p, Runner: run, Client: a.client, Cache: a.cache, Issued: r.issued,
		Records: a.records, Inspector: a.inspector, Inventory: r.inventory,
	}
	r.restarter = &osd.Restarter{
		Plan: p, Runner: run, Client: a.client, Cache: a.cache, Inventory: r.inventory, OSDs: r.osds, Now: a.Now,
	}
	r.remover = &osd.Remover{
		Plan: p, Client: a.client, Cache: a.cache, Issued: r.issued,
		Records: a.records, Inspector: a.inspector, Inventory: r.inventory, OSDs: r.osds, Now: a.Now,
	}
	r.supervisor = &osd.Supervisor{
		Plan: p, Runner: run, Cache: a.cache,
		Records: a.records, Inspector: a.inspector, Inventory: r.inventory, OSDs: r.osds, Now: a.Now,
	}

	r.monitor = &monitor.Daemon{
		Plan: p, Runner: run, Client: a.client, Cache: a.cache, Issued: r.issued, Records: a.records,
		Inventory: r.inventory, Watcher: a.watcher, Sockets: a.sockets, FreeSpace: a.FreeSpace, Now: a.Now,
	}
	r.rebuilder = &monitor.Rebuilder{
		Plan: p, Runner: run, Client: a.client, Cache: a.cache, Issued: r.issued,
		Inventory: r.inventory, OSDs: r.osds, Watcher: a.watcher, Daemon: r.monitor,
	}

	r.users = &userKeeper{
		Plan: p, Root: a.Root, client: a.client, cache: a.cache, issued: r.issued, osds: r.osds, history: &a.history,
	}
	r.services = &services{
		Plan: p, Runner: run, client: a.client, cache: a.cache, users: r.users, history: &a.history, dial: a.dial,
	}
	r.gateway = &gatewayDaemon{
		Plan: p, Machine: a.Machine, client: a.client, cache: a.cache, issued: r.issued,
		services: r.services, dial: a.dial, Now: a.Now,
	}
	r.fileSystem = &fileSystemDaemon{Plan: p, client: a.client, cache: a.cache, issued: r.issued, services: r.services}
	r.repairer = &repairer{
		Plan: p, Runner: run, cache: a.cache, records: a.records, sockets: a.sockets,
		osds: r.osds, remover: r.remover, monitor: r.monitor, version: a.version(), repaired: &a.repaired, Now: a.Now,
	}
	return r
}

func (a *Agent) runner() units.Runner {
	return units.Runner{Root: a.Root, Machine: a.Machine, BeforeStart: a.cache.Invalidate}
}

func (a *Agent) version() seriesGuard {
	return seriesGuard{Root: a.Root, node: a.Node, Keys: a.Keys, Series: a.Series, OnTrial: a.OnTrial,
		Placement: a.Placement}
}
