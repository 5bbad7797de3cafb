package control

import (
	"cmp"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/host/ups"
)

// upsModule shuts the site down before the battery of its UPS is empty.
func (c *Control) upsModule() module {
	c.ups = &ups.Manager{
		Store: c.store, Host: c.config.hostID(), Root: c.upsRoot(), ShutDown: c.host.ShutDownSite,
	}
	return module{loops: []loop{{name: "UPS", reconcile: c.ups.Ensure, every: time.Second, takeOver: c.ups.TakeOver}}}
}

func (c *core) upsRoot() string { return cmp.Or(c.config.root, c.config.Dir) }

func (c *core) readUPS() api.UPSStatus { return ups.SiteReading(c.upsRoot()) }
