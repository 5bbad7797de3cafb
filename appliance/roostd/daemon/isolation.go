package daemon

import (
	"context"

	"roost/appliance/client"
	"roost/appliance/trust"
)

// followIsolations lets a controller's components act on a fence without waiting for a report.
func (d *daemon) followIsolations(ctx context.Context, id *trust.Identity, sibling *client.Client) error {
	site, err := d.poller(id, sibling)
	if err != nil {
		return err
	}
	defer site.Site.Close()
	return d.services.RunTopic(ctx, site, d.bootID)
}
