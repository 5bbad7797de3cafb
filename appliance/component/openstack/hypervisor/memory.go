package hypervisor

import (
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
)

// withOverhead adds the overhead to the MiB that this host reserves for the platform and for pods.
func (h *Agent) withOverhead(c *spec.Config, reserved int) (int, error) {
	total, err := h.Machine.Memory()
	return reserved + openstack.MemoryOverhead(c, h.CurrentPlacement(), int(total>>20)-reserved,
		h.mayRunControlPlane()), err
}

func (h *Agent) mayRunControlPlane() bool {
	return h.RunsControlPlane && h.HasPart(deployment.ControllerPart)
}

// findOvercommitted detects VMs that have taken the memory of the overhead, whether or not that is withheld.
func (h *Agent) findOvercommitted(ctx context.Context, c *spec.Config, f *component.Faults) error {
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
	servers, err := client.Servers(ctx, h.Node)
	used, share := 0, int(total>>20)-reserved
	for _, s := range slices.DeleteFunc(servers, func(s nova.Server) bool { return s.State == "stopped" }) {
		used += s.Flavor.RAM
	}
	if safe := share - c.OpenStack.Overhead(share, h.mayRunControlPlane()); used > safe {
		f.Add("hypervisor-overcommitted", f.Host, nil,
			fmt.Sprintf("the VMs of %s have %d MiB of memory, and it has room for %d MiB", f.Node, used, safe))
	}
	return err
}

// measureLoad records the VMs of this host while a reserve of memory waits for room. It raises no alarm.
func (h *Agent) measureLoad(ctx context.Context, c *spec.Config, _ *component.Faults) (err error) {
	var load *api.HypervisorLoad
	if p := h.CurrentPlacement(); !p.AutoOSDMemory || !p.AutoMemoryOverhead {
		load, err = h.readLoad(ctx, c)
	}
	h.load.Store(load)
	return err
}

func (h *Agent) readLoad(ctx context.Context, c *spec.Config) (*api.HypervisorLoad, error) {
	_, client, err := h.logIn(ctx, c)
	if err != nil {
		return nil, err
	}
	servers, err := client.Servers(ctx, h.Node)
	if err != nil {
		return nil, err
	}
	nova.LargestFirst(servers)
	load := &api.HypervisorLoad{}
	for _, s := range servers {
		load.Memory = append(load.Memory, s.Flavor.RAM)
	}
	return load, nil
}
