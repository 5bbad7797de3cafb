package control

import (
	"roost/appliance/linux"
	"roost/appliance/manager/service"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/service/group"
	"roost/appliance/manager/service/verify"
	"roost/appliance/server"
	"roost/appliance/store"
)

func (c *core) fenceConfig() fence.Config {
	return fence.Config{
		Store: c.store, Host: c.config.hostID(), URL: c.config.Registry, Power: c.bmcs, BMCs: c.bmcs,
		Services: guarded, Applied: service.FenceApplied, Undone: service.FenceUndone, Lock: c.host.Lock,
		Unlinked: linux.Unlinked, Log: c.config.Log,
	}
}

func (c *core) fenceModule() module {
	return module{routes: server.FenceRoutes(c.fences), topic: c.fences.Topic(), run: c.fences.Run}
}

// guarded returns, by host ID, the service groups and VMs that another host could take over.
func guarded(tx *store.Tx) map[string][]string {
	out := group.Guarded(tx)
	p := store.Placement(tx)
	if id := verify.Drilled(tx); id != "" { // a drained host would get no lease
		out[id] = append(out[id], "a drill")
	}
	if !p.Cloud.HasCeph() {
		return out
	}
	for _, h := range store.Hosts().Scan(tx) {
		if h.Cloud().Guests && (p.Cloud.FailsOver() || !p.OpenStack.Has(h.ID)) {
			out[h.ID] = append(out[h.ID], "VMs")
		}
	}
	return out
}
