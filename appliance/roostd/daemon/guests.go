package daemon

import (
	"context"
	"slices"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
)

// publishGuestAddresses sends the addresses of this host's VMs to neutron until ctx ends.
func (d *daemon) publishGuestAddresses(ctx context.Context, agent *component.Agent) error {
	for _, c := range agent.Components {
		if compute, ok := c.(*openstack.Compute); ok && slices.Contains(agent.Image, c.Name()) {
			return compute.PublishAddresses(ctx, d.inUse.Load, d.log)
		}
	}
	return nil
}
