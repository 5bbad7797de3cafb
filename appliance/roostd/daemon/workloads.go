package daemon

import (
	"context"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/component/workload"
	"roost/appliance/trust"
)

// listWorkloads responds to the site's queries for VMs and pods until ctx ends. Only controllers receive them.
func (d *daemon) listWorkloads(
	ctx context.Context, id *trust.Identity, sibling *client.Client, components *component.Agent,
) error {
	if !id.Assignment.Personality.RunsControlPlane() {
		return nil
	}
	site, err := d.poller(id, sibling)
	if err != nil {
		return err
	}
	defer site.Site.Close()
	return (&workload.Agent{Site: site, Config: d.inUse.Load, Sources: byFamily[workload.Source](components)}).Run(ctx)
}

// byFamily returns the components that implement an interface.
func byFamily[T any](components *component.Agent) map[string]T {
	found := map[string]T{}
	for _, c := range components.Components {
		if implementation, ok := c.(T); ok {
			found[api.Component{Name: c.Name()}.Family()] = implementation
		}
	}
	return found
}
