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
func (a *Agent) withOverhead(c *spec.Config, reserved int) (int, error) {
	total, err := a.Machine.Memory()
	return reserved + openstack.MemoryOverhead(c, a.CurrentPlacement(), int(total>>20)-reserved,
		a.mayRunControlPlane()), err
}

func (a *Agent) mayRunControlPlane() bool {
	return a.RunsControlPlane && a.HasPart(deployment.ControllerPart)
}

// findOvercommitted detects VMs that have taken the memory of the overhead, whether or not that is withheld.
func (a *Agent) findOvercommitted(ctx context.Context, c *spec.Config, f *component.Faults) error {
	if !a.hasGuests() {
		return nil
	}
	r, client, err := a.logIn(ctx, c)
	if err != nil {
		return err
	}
	reserved, _, err := r.allocate(c)
	if err != nil {
		return err
	}
	total, err := a.Machine.Memory()
	if err != nil {
		return err
	}
	servers, err := client.Servers(ctx, a.Node)
	used := 0
	share := int(total>>20) - reserved
	for _, s := range slices.DeleteFunc(servers, func(s nova.Server) bool { return s.State == "stopped" }) {
		used += s.Flavor.RAM
	}
	if safe := share - c.OpenStack.Overhead(share, a.mayRunControlPlane()); used > safe {
		f.Add("hypervisor-overcommitted", f.Host, nil,
			fmt.Sprintf("the VMs of %s have %d MiB of memory, and it has room for %d MiB", f.Node, used, safe))
	}
	return err
}

// measureLoad records the VMs of this host while a reserve of memory waits for room. It raises no alarm.
func (a *Agent) measureLoad(ctx context.Context, c *spec.Config, _ *component.Faults) (err error) {
	var load *api.HypervisorLoad
	if p := a.CurrentPlacement(); !p.AutoOSDMemory || !p.AutoMemoryOverhead {
		load, err = a.readLoad(ctx, c)
	}
	a.load.Store(load)
	return err
}

func (a *Agent) readLoad(ctx context.Context, c *spec.Config) (*api.HypervisorLoad, error) {
	_, client, err := a.logIn(ctx, c)
	if err != nil {
		return nil, err
	}
	servers, err := client.Servers(ctx, a.Node)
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
