package control

import (
	"path/filepath"

	"roost/appliance/manager/fault/usage"
)

// addUsage creates the manager of the graphs. A seed keeps no history.
func (c *Control) addUsage() {
	config := usage.Config{Store: c.store, Self: c.config.Registry, Now: c.config.Now, Log: c.config.Log}
	if c.config.peers != nil {
		config.Transport = c.config.peers.Transport
	}
	if !c.config.ownsDepot {
		c.usage = usage.New(config)
		return
	}
	config.Dir = filepath.Join(c.config.Dir, "graphs")
	c.usage = usage.New(config)
	c.RunWhileActive(c.usage.Run)
}
