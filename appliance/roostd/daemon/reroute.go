package daemon

import (
	"context"
	"path/filepath"

	"roost/appliance/client"
	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/manager/service/reroute"
	"roost/appliance/trust"
)

// reroute keeps the site reachable over this host's other networks. It pauses during the trial of a network, a release
// or kernel add-ons, so that one that breaks the first network is still rolled back.
func (d *daemon) reroute(ctx context.Context, id *trust.Identity, site *client.Client, c *config.Agent) error {
	if d.root != "/" { // the running kernel's network does not belong to another root
		return nil
	}
	poller, err := d.poller(id, site)
	if err != nil {
		return err
	}
	defer poller.Site.Close()
	return (&reroute.Agent{
		Site: poller, State: d.state, Config: d.inUse.Load, Log: d.log,
		OnTrial: func() bool { return c.TriesNetwork() || linux.Exists(filepath.Join(d.root, trialLimit)) },
	}).Run(ctx)
}
