package control

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/openstack/forecast"
	"roost/appliance/spec"
)

// componentRestarts lists the services of all components that a change of a host's configuration restarts or stops,
// and what each interrupts. It does no I/O. The configurations must include their passwords.
func componentRestarts(h *api.Host, p *api.Placement, before, after *spec.Config) []component.Restart {
	storage := func(c *spec.Config, memory int64) int64 {
		return ceph.Memory(c, p, h.Name, p.Managers.Has(h.ID), memory)
	}
	return slices.Concat(
		kubernetes.Restarts(h, p, before, after, storage),
		ceph.Restarts(h, p, before, after),
		forecast.Restarts(h, p, before, after, storage),
	)
}

// plannedRestarts converts the result of [componentRestarts] for the preview of a configuration change.
func plannedRestarts(h *api.Host, p *api.Placement, before, after *spec.Config) (list []api.ConfigRestart) {
	for _, r := range componentRestarts(h, p, before, after) {
		action := "restart"
		if r.Stops {
			action = "stop"
		}
		list = append(list, api.ConfigRestart{Unit: r.Unit, Action: action, Interrupts: r.Interrupts})
	}
	return list
}
