package control

import (
	"path/filepath"

	"roost/appliance/manager/fault/usage"
)

func (c *core) usageConfig() usage.Config {
	return usage.Config{Store: c.store, Self: c.config.Registry, Now: c.config.Now, Log: c.config.Log}
}

// newUsage creates the manager of the graphs, with a history that the other controllers replicate.
func (c *Control) newUsage() *usage.Manager {
	config := c.usageConfig()
	config.Dir = filepath.Join(c.config.Dir, "graphs")
	if c.config.peers != nil {
		config.Transport = c.config.peers.Transport
	}
	return usage.New(config)
}
