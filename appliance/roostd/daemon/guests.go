package daemon

import (
	"context"
	"slices"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/manager/fault/usage"
)

// hypervisor returns the component that runs VMs, or nil if the image has none.
func hypervisor(agent *component.Agent) *openstack.Compute {
	for _, c := range agent.Components {
		if compute, ok := c.(*openstack.Compute); ok && slices.Contains(agent.Image, c.Name()) {
			return compute
		}
	}
	return nil
}

// publishGuestAddresses sends the addresses of this host's VMs to neutron until ctx ends.
func (d *daemon) publishGuestAddresses(ctx context.Context, agent *component.Agent) error {
	if compute := hypervisor(agent); compute != nil {
		return compute.PublishAddresses(ctx, d.inUse.Load, d.log)
	}
	return nil
}

// measureGuests adds the usage of this host's VMs to its reports until ctx ends.
func measureGuests(ctx context.Context, agent *component.Agent, gauges *usage.Agent) error {
	if compute := hypervisor(agent); compute != nil {
		return compute.MeasureGuests(ctx, gauges.AddVMs)
	}
	return nil
}
