package daemon

import (
	"context"
	"slices"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/component/inspection"
	"roost/appliance/trust"
)

// serveInspections describes Ceph and Kubernetes to the site until ctx ends. Only controllers coordinate them.
func (d *daemon) serveInspections(
	ctx context.Context, id *trust.Identity, sibling *client.Client, components *component.Agent,
) error {
	inImage := slices.Contains(components.Image, api.Ceph) || slices.Contains(components.Image, api.Kubernetes)
	if !id.Assignment.Personality.RunsControlPlane() || !inImage {
		return nil
	}
	site, err := d.poller(id, sibling)
	if err != nil {
		return err
	}
	defer site.Site.Close()
	return inspection.Serve(ctx, site, byFamily[inspection.Source](components), d.inUse.Load)
}
