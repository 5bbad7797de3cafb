package control

import (
	"roost/appliance/api"
	"roost/appliance/fence"
	"roost/appliance/group"
	"roost/appliance/linux"
	"roost/appliance/service"
)

// addFencing creates the fence manager. A seed does not run it.
func (c *Control) addFencing() {
	c.fences = fence.New(fence.Config{
		Store: c.store, Host: c.config.hostID(), URL: c.config.Registry, Power: c.bmcs, BMCs: c.bmcs,
		Services: group.Guarded, Applied: service.FenceApplied, Undone: service.FenceUndone, Lock: c.host.Lock,
		Unlinked: linux.Unlinked, Log: c.config.Log,
	})
	if c.config.ownsDepot {
		c.topics[api.GuardTopic] = c.fences.Hub
		c.RunWhileActive(c.fences.Run)
	}
}
