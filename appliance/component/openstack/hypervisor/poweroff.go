package hypervisor

import (
	"context"
	"slices"
	"time"

	"roost/appliance/api/poll"
	"roost/appliance/api/poll/call"
	"roost/appliance/component/openstack"
)

const destroyTimeout = 40 * time.Second // libvirt first lets QEMU flush its disks

// ServePowerOffs powers off the VMs that the site names, until ctx ends.
func (a *Agent) ServePowerOffs(ctx context.Context, site poll.Site) error {
	return (&call.Callee[string, struct{}]{Site: site, Topic: openstack.PowerOffTopic, Handle: a.destroy}).Run(ctx)
}

// destroy powers a VM off, if it runs. libvirt records that as its reason, so it does not count as a crash.
func (a *Agent) destroy(ctx context.Context, id string) (struct{}, error) {
	running, err := a.guests()
	if err != nil {
		return struct{}{}, err
	}
	running = slices.DeleteFunc(running, func(g guest) bool { return g.id != id })
	return struct{}{}, a.forEach(ctx, running, destroyTimeout, "destroy")
}
