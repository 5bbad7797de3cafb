package openstack

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// memoryOverhead returns the MiB of a host's share for VMs that nova does not offer.
func memoryOverhead(c *spec.Config, p *api.Placement, share int, controller bool) int {
	if p.AwaitsMemoryOverhead(c) {
		return 0
	}
	return c.OpenStack.Overhead(share, controller)
}

// Offered returns the MiB that nova offers to VMs on a host, of whose memory Ceph needs storage bytes.
func Offered(h *api.Host, p *api.Placement, c *spec.Config, storage int64) int {
	share := int(h.Memory>>20) - reservedMemory(c, h.Memory, storage)
	return share - memoryOverhead(c, p, share, h.Personality.RunsControlPlane())
}

// withOverhead adds the overhead to the MiB that this host reserves for the platform and for pods.
func (h *Compute) withOverhead(c *spec.Config, reserved int) (int, error) {
	total, err := h.Machine.Memory()
	return reserved + memoryOverhead(c, h.currentPlacement(), int(total>>20)-reserved, h.mayRunControlPlane()), err
}

func (h *Compute) mayRunControlPlane() bool {
	return h.RunsControlPlane && h.hasPart(controllerPart)
}

// findOvercommitted detects VMs that have taken the memory of the overhead, whether or not that is withheld.
func (h *Compute) findOvercommitted(ctx context.Context, c *spec.Config, f *component.Faults) error {
	if !h.hasGuests() {
		return nil
	}
	b, client, err := h.logIn(ctx, c)
	if err != nil {
		return err
	}
	reserved, _, err := b.allocate(c)
	if err != nil {
		return err
	}
	total, err := h.Machine.Memory()
	if err != nil {
		return err
	}
	servers, err := client.servers(ctx, h.Node)
	used, share := 0, int(total>>20)-reserved
	for _, s := range slices.DeleteFunc(servers, func(s server) bool { return s.State == "stopped" }) {
		used += s.Flavor.RAM
	}
	if safe := share - c.OpenStack.Overhead(share, h.mayRunControlPlane()); used > safe {
		f.Add("hypervisor-overcommitted", f.Host, nil,
			fmt.Sprintf("the VMs of %s have %d MiB of memory, and it has room for %d MiB", f.Node, used, safe))
	}
	return err
}

// measureLoad records the VMs of this host while a reserve of memory waits for room. It raises no alarm.
func (h *Compute) measureLoad(ctx context.Context, c *spec.Config, _ *component.Faults) (err error) {
	var load *api.HypervisorLoad
	if p := h.currentPlacement(); !p.AutoOSDMemory || !p.AutoMemoryOverhead {
		load, err = h.readLoad(ctx, c)
	}
	h.load.Store(load)
	return err
}

func (h *Compute) readLoad(ctx context.Context, c *spec.Config) (*api.HypervisorLoad, error) {
	_, client, err := h.logIn(ctx, c)
	if err != nil {
		return nil, err
	}
	servers, err := client.servers(ctx, h.Node)
	if err != nil {
		return nil, err
	}
	largestFirst(servers)
	load := &api.HypervisorLoad{}
	for _, s := range servers {
		load.Memory = append(load.Memory, s.Flavor.RAM)
	}
	return load, nil
}
