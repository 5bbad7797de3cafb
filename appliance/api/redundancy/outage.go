package redundancy

import (
	"slices"

	"roost/appliance/api"
)

// Outage returns the components' services that an offline host is a part of: those that have stopped for want of it,
// and those that continue without it. Each is a phrase such as "the Kubernetes API".
func (m *Model) Outage(h *api.Host) (stopped, continuing []string) {
	for _, s := range m.services {
		switch state := s.state(); {
		case s.name == siteAPI:
		case slices.ContainsFunc(s.groups, func(g *group) bool { return g.has(h.ID) && g.short() }):
			stopped = append(stopped, s.phrase)
		case state != api.Down && state != api.Unknown &&
			slices.ContainsFunc(s.groups, func(g *group) bool { return g.has(h.ID) }):
			continuing = append(continuing, s.phrase)
		}
	}
	return stopped, continuing
}

// controlPlane returns the groups without which no host can run a family's components.
func (m *Model) controlPlane(family string) []*group {
	for _, s := range m.services {
		if s.family == family && slices.Contains([]string{kubernetesAPI, cephMonitors, openStackAPIs}, s.name) {
			return s.groups
		}
	}
	return nil
}

// WaitsFor returns the other hosts that explain all failed health gates among the findings of h, because the
// components' control planes are down without them. It returns nil if a gate fails for another reason, or none fails.
func (m *Model) WaitsFor(h *api.Host, findings []api.Finding) (others []*api.Host) {
	for _, f := range findings {
		if f.Kind != api.GateFinding {
			continue
		}
		var missing []*api.Host
		for _, g := range m.controlPlane(api.Describe(f.Name).Family) {
			// Faulty hosts must not blame each other.
			sound := g.weight(func(p provider) bool { return p.ID == h.ID && p.faulty }) == 0
			blame := func(p provider) bool { return p.ID != h.ID && (offline(p.Host) || p.faulty && sound) }
			if !g.unknown && g.weight(blame) > g.spare {
				missing = append(missing, g.culprits(blame)...)
			}
		}
		if len(missing) == 0 || h.Component(f.Name) == nil {
			return nil
		}
		others = append(others, missing...)
	}
	return others
}

// culprits returns the providers that match. If the offline ones suffice to stop the group, it returns only those.
func (g *group) culprits(match func(provider) bool) []*api.Host {
	gone := func(p provider) bool { return match(p) && offline(p.Host) }
	if g.weight(gone) > g.spare {
		return g.hosts(gone)
	}
	return g.hosts(match)
}

// Coordinator returns the host that runs the cluster-wide health checks of a family, or nil if none can.
func (m *Model) Coordinator(family string) *api.Host {
	role := m.site.Placement.ControlPlanes(family)
	if slices.ContainsFunc(m.controlPlane(family), (*group).down) {
		return nil
	}
	for _, in := range role {
		h := m.hosts[in.Host]
		works := func(c api.Component) bool { return c.Family() == family && c.Serves() }
		if h != nil && !offline(h) && m.site.Placement.Coordinates(role, h.ID) &&
			slices.ContainsFunc(h.Components, works) {
			return h
		}
	}
	return nil
}
