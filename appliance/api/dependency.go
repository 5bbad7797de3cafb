package api

import (
	"slices"
	"strings"
)

// Family returns the service that a component is part of: openstack for openstack-compute.
func (c Component) Family() string {
	family, _, _ := strings.Cut(c.Name, "-")
	return family
}

// WaitsFor returns the other host that explains all of these failed health gates, because it runs the components'
// control planes and is offline or not ready. It returns nil if a gate fails for another reason, or none fails.
func (h *Host) WaitsFor(findings []Finding, hosts []*Host) *Host {
	at := slices.IndexFunc(hosts, func(other *Host) bool { return other.Phase == InService && other.HoldsComponents() })
	if at < 0 || hosts[at].ID == h.ID {
		return nil
	}
	var waits *Host
	for _, f := range findings {
		if f.Kind != GateFinding {
			continue
		}
		waits = hosts[at]
		down := slices.ContainsFunc(waits.Components, func(c Component) bool {
			return c.Family() == Component{Name: f.Name}.Family() &&
				(waits.Availability == Offline || c.State != Ready && !c.Serving)
		})
		if !down || h.Component(f.Name) == nil {
			return nil
		}
	}
	return waits
}
