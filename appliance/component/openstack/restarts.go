package openstack

import (
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
)

// Restarts lists the services of OpenStack that a change of a host's configuration restarts or stops.
func Restarts(
	h *api.Host, placement *api.Placement, before, after *spec.Config, storage func(*spec.Config, int64) int64,
) []component.Restart {
	owner := placement.OpenStack.Has(h.ID)
	if !owner && (placement.Cloud == nil || !h.Cloud().Hypervisor) {
		return nil
	}
	old, next := predict(h, owner, before, storage), predict(h, owner, after, storage)
	if component.AddsSiteAddress(before, after) {
		next.Files = append(next.Files, component.File{Path: keyDir + "/" + certServer + ".crt", Text: "new"})
	}
	return component.Restarts(Name, old, next, func(unit string) string {
		isAPI := func(x project) bool { return unitOf(x.name) == unit }
		switch {
		case after.OpenStack == nil:
			return "OpenStack on this host; its virtual machines stop"
		case unit == unitFront:
			return "all APIs of OpenStack, its dashboard and the consoles of virtual machines"
		case slices.ContainsFunc(allProjects(), isAPI):
			return "requests to " + strings.TrimSuffix(strings.TrimPrefix(unit, "openstack-"), ".service")
		case unit == unitSwitch || unit == unitSwitchDatabase || unit == unitChassis:
			return "the network of virtual machines on this host"
		}
		return "operations of OpenStack that are in progress; virtual machines keep running"
	})
}

// predict returns the parts of a host's deployment that depend on its configuration. It ignores the address, which
// does not change.
func predict(
	h *api.Host, owner bool, c *spec.Config, cephMemory func(*spec.Config, int64) int64,
) (out component.Deployment) {
	if c.OpenStack == nil {
		return out
	}
	p := plan{spec: c.OpenStack.Defaults(), node: h.Name, dns: c.DNS, mtus: mtusOf(c)}
	if c.Ceph != nil {
		p.ceph = &cephAccess{}
	}
	var parts []layout
	if owner {
		parts = append(parts, predictControlPlane(&p))
	}
	if h.Personality.RunsWorkloads() {
		parts = append(parts, predictHypervisor(&p, c, h.Memory, cephMemory(c, h.Memory)))
	}
	for _, part := range parts {
		out.Files = append(out.Files, part.files()...)
		for _, u := range part.units() {
			if !u.oneshot {
				out.Units = append(out.Units, u.unit())
			}
		}
	}
	return out
}

// predictControlPlane returns the units and files of the control plane for a plan.
func predictControlPlane(p *plan) layout { return controlPlane{p} }

// predictHypervisor returns the units and files of a hypervisor, of whose memory Ceph needs storage bytes. They have
// placeholders for the values that only the host can derive, which change whenever those values would.
func predictHypervisor(p *plan, c *spec.Config, memory, storage int64) layout {
	set := &deviceSet{devices: c.Devices}
	for _, d := range c.Devices.For(spec.ForVMs) {
		address := d.PCI + " " + strconv.Itoa(d.Functions)
		set.functions = append(set.functions, Function{Device: d, Address: address, Netdev: d.PCI})
	}
	return hypervisor{
		plan: p, deviceSet: set, reserved: reservedMemory(c, memory, storage),
		cpus: string(c.CPU.Machines) + " " + string(c.CPU.Platform) + " " + c.OpenStack.MemoryOverhead + " " +
			strconv.FormatBool(c.Kubernetes != nil),
	}
}
