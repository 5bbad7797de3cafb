package openstack

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// memoryOverhead returns the MiB of a host's share for VMs that nova does not offer. An older site has none by default:
// its hosts may be full, and a drain would then shut down the VMs that it could migrate before.
func memoryOverhead(c *spec.Config, p *api.Placement, share int, controller bool) int {
	if c.OpenStack.MemoryOverhead == "" && !p.AutoMemoryOverhead {
		return 0
	}
	return c.OpenStack.Overhead(share, controller)
}

// withOverhead adds the overhead to the MiB that this host reserves for the platform and for pods.
func (h *Compute) withOverhead(c *spec.Config, reserved int) (int, error) {
	total, err := h.Machine.Memory()
	return reserved + memoryOverhead(c, h.placement(), int(total>>20)-reserved, h.mayRunControlPlane()), err
}

func (h *Compute) mayRunControlPlane() bool {
	return h.RunsControlPlane && h.has((*Controller)(nil).Name())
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
