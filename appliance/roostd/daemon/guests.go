package daemon

import (
	"context"
	"slices"

	"roost/appliance/client"
	"roost/appliance/component"
	"roost/appliance/component/openstack/hypervisor"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/trust"
)

// hypervisorOf returns the component that runs VMs, or nil if the image has none.
func hypervisorOf(agent *component.Agent) *hypervisor.Agent {
	for _, c := range agent.Components {
		if compute, ok := c.(*hypervisor.Agent); ok && slices.Contains(agent.Image, c.Name()) {
			return compute
		}
	}
	return nil
}

// publishGuestAddresses sends the addresses of this host's VMs to neutron until ctx ends.
func (d *daemon) publishGuestAddresses(ctx context.Context, agent *component.Agent) error {
	if compute := hypervisorOf(agent); compute != nil {
		return compute.PublishAddresses(ctx, d.inUse.Load, d.log)
	}
	return nil
}

// measureGuests adds the usage of this host's VMs to its reports until ctx ends.
func measureGuests(ctx context.Context, agent *component.Agent, gauges *usage.Agent) error {
	if compute := hypervisorOf(agent); compute != nil {
		return compute.MeasureGuests(ctx, gauges.AddVMs)
	}
	return nil
}

// powerOffGuests powers off the VMs that the site names, until ctx ends.
func (d *daemon) powerOffGuests(
	ctx context.Context, id *trust.Identity, sibling *client.Client, agent *component.Agent,
) error {
	compute := hypervisorOf(agent)
	if compute == nil || !id.Assignment.Personality.RunsWorkloads() {
		return nil
	}
	site, err := d.poller(id, sibling)
	if err != nil {
		return err
	}
	defer site.Site.Close()
	return compute.ServePowerOffs(ctx, site)
}
