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
	agent := &workload.Agent{Site: site, Config: d.inUse.Load, Sources: map[string]workload.Source{}}
	for _, c := range components.Components {
		if source, ok := c.(workload.Source); ok {
			agent.Sources[api.Component{Name: c.Name()}.Family()] = source
		}
	}
	return agent.Run(ctx)
}
