package ceph

import "time"

// reconciler has the parts of the agent for one plan, and the steps that combine them.
type reconciler struct {
	plan
	cache       *statusCache
	issued      *issuedKeys
	records     *recordStore
	history     *history
	coordinator *coordinator
	Machine     Machine
	Now         func() time.Time

	inventory  *inventory
	osds       *osdDaemons
	restarter  *restarter
	remover    *remover
	supervisor *supervisor
	daemon     *monitorDaemon
	rebuilder  *rebuilder
	users      *userKeeper
	services   *services
	gateway    *gatewayDaemon
	fileSystem *fileSystemDaemon
	repairer   *repairer
	stopper    *stopper
	term       *term
}

// reconciler connects the parts for a plan.
func (a *Agent) reconciler(p plan) *reconciler {
	run := a.runner()
	r := &reconciler{
		plan: p, cache: a.cache, records: a.records, history: &a.history, coordinator: &a.coordinator,
		Machine: a.Machine, Now: a.Now,
	}
	r.issued = &issuedKeys{plan: p, Files: a.Keys, Join: a.Join, diskKeys: &a.diskKeys}
	r.term = &term{
		plan: p, client: a.client, cache: a.cache, issued: r.issued, Programs: a.Machine,
		EpochOf: a.EpochOf, Complete: a.Complete, Now: a.Now, Log: a.Log,
	}
	r.stopper = &stopper{plan: p, client: a.client, cache: a.cache, verdicts: &a.stops, Now: a.Now}

	r.inventory = &inventory{
		plan: p, records: a.records, inspector: a.inspector, cache: a.cache, issued: r.issued,
		refusals: &a.refusals, EncryptsAll: a.EncryptsAll,
	}
	r.osds = &osdDaemons{
		plan: p, runner: run, client: a.client, cache: a.cache, issued: r.issued,
		records: a.records, inspector: a.inspector, inventory: r.inventory,
	}
	r.restarter = &restarter{
		plan: p, runner: run, client: a.client, cache: a.cache, inventory: r.inventory, osds: r.osds, Now: a.Now,
	}
	r.remover = &remover{
		plan: p, client: a.client, cache: a.cache, issued: r.issued,
		records: a.records, inspector: a.inspector, inventory: r.inventory, osds: r.osds, Now: a.Now,
	}
	r.supervisor = &supervisor{
		plan: p, runner: run, cache: a.cache,
		records: a.records, inspector: a.inspector, inventory: r.inventory, osds: r.osds, Now: a.Now,
	}

	r.daemon = &monitorDaemon{
		plan: p, runner: run, client: a.client, cache: a.cache, issued: r.issued, records: a.records,
		inventory: r.inventory, watcher: a.watcher, sockets: a.sockets, FreeSpace: a.FreeSpace, Now: a.Now,
	}
	r.rebuilder = &rebuilder{
		plan: p, runner: run, client: a.client, cache: a.cache, issued: r.issued,
		inventory: r.inventory, osds: r.osds, watcher: a.watcher, daemon: r.daemon,
	}

	r.users = &userKeeper{
		plan: p, Root: a.Root, client: a.client, cache: a.cache, issued: r.issued, osds: r.osds, history: &a.history,
	}
	r.services = &services{
		plan: p, runner: run, client: a.client, cache: a.cache, users: r.users, history: &a.history, dial: a.dial,
	}
	r.gateway = &gatewayDaemon{
		plan: p, Machine: a.Machine, client: a.client, cache: a.cache, issued: r.issued,
		services: r.services, dial: a.dial, Now: a.Now,
	}
	r.fileSystem = &fileSystemDaemon{plan: p, client: a.client, cache: a.cache, issued: r.issued, services: r.services}
	r.repairer = &repairer{
		plan: p, runner: run, cache: a.cache, records: a.records, sockets: a.sockets,
		osds: r.osds, remover: r.remover, daemon: r.daemon, version: a.version(), repaired: &a.repaired, Now: a.Now,
	}
	return r
}

func (a *Agent) runner() runner {
	return runner{Root: a.Root, Machine: a.Machine, BeforeStart: a.cache.invalidate}
}

func (a *Agent) version() seriesGuard {
	return seriesGuard{Root: a.Root, node: a.Node, Keys: a.Keys, Series: a.Series, OnTrial: a.OnTrial,
		Placement: a.Placement}
}
