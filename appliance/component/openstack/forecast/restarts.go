package forecast

import (
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/controlplane"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/hypervisor"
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
	old := predict(h, owner, before, storage)
	next := predict(h, owner, after, storage)
	if component.AddsSiteAddress(before, after) {
		next.Files = append(next.Files,
			component.File{Path: deployment.KeyDir + "/" + openstack.CertServer + ".crt", Text: "new"})
	}
	return component.Restarts(openstack.Name, old, next, func(unit string) string {
		isAPI := func(x deployment.Project) bool { return deployment.UnitOf(x.Name) == unit }
		switch {
		case after.OpenStack == nil:
			return "OpenStack on this host; its virtual machines stop"
		case unit == controlplane.UnitFront:
			return "all APIs of OpenStack, its dashboard and the consoles of virtual machines"
		case slices.ContainsFunc(deployment.AllProjects(), isAPI):
			return "requests to " + strings.TrimSuffix(strings.TrimPrefix(unit, "openstack-"), ".service")
		case unit == hypervisor.UnitSwitch || unit == hypervisor.UnitSwitchDatabase || unit == hypervisor.UnitChassis:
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
	p := deployment.Plan{Spec: c.OpenStack.Defaults(), NodeName: h.Name, DNS: c.DNS, MTUs: deployment.MTUsOf(c)}
	if c.Ceph != nil {
		p.Ceph = &deployment.CephAccess{}
	}
	var parts []deployment.Layout
	if owner {
		parts = append(parts, controlplane.Predict(&p))
	}
	if h.Personality.RunsWorkloads() {
		parts = append(parts, hypervisor.Predict(&p, c, h.Memory, cephMemory(c, h.Memory)))
	}
	for _, part := range parts {
		out.Files = append(out.Files, part.Files()...)
		for _, u := range part.Units() {
			if !u.Oneshot {
				out.Units = append(out.Units, u.Unit())
			}
		}
	}
	return out
}
