package openstack

import (
	"roost/appliance/api"
	"roost/appliance/spec"
)

// ReservedMemory returns the MiB that are not available to VMs, given the host's and Ceph's memory in bytes.
func ReservedMemory(c *spec.Config, total, storage int64) int {
	machines, pods := c.Memory.Shares(int(total>>20), int(storage>>20))
	if c.Kubernetes == nil {
		machines += pods
	}
	return int(total>>20) - machines
}

// MemoryOverhead returns the MiB of a host's share for VMs that nova does not offer.
func MemoryOverhead(c *spec.Config, p *api.Placement, share int, controller bool) int {
	if p.AwaitsMemoryOverhead(c) {
		return 0
	}
	return c.OpenStack.Overhead(share, controller)
}

// Offered returns the MiB that nova offers to VMs on a host, of whose memory Ceph needs storage bytes.
func Offered(h *api.Host, p *api.Placement, c *spec.Config, storage int64) int {
	share := int(h.Memory>>20) - ReservedMemory(c, h.Memory, storage)
	return share - MemoryOverhead(c, p, share, h.Personality.RunsControlPlane())
}
