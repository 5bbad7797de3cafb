package daemon

import (
	"context"

	"roost/appliance/client"
	"roost/appliance/manager/host"
	"roost/appliance/manager/service/recovery"
	"roost/appliance/trust"
)

// reportSightings reports to controllers without quorum which others this host reaches, until ctx ends.
func (d *daemon) reportSightings(ctx context.Context, id *trust.Identity, site *client.Client) error {
	transport, err := host.ConnectEach(id, d.identity)
	if err != nil {
		return err
	}
	agent := &recovery.Agent{
		Site: site, Transport: transport, Controllers: func() []string { return host.Controllers(id, d.identity) },
	}
	return agent.Run(ctx)
}
