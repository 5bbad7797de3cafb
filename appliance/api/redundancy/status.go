package redundancy

import (
	"slices"
	"strings"

	"roost/appliance/api"
)

// Services returns the state of each service of the site.
func (m *Model) Services() (list []api.Service) {
	for _, s := range m.services {
		out := api.Service{
			Name: s.name, Title: s.title, Component: s.family, State: s.state(),
			Hosts: names(s.groups[0].hosts(func(p provider) bool { return !isAbsent(p) && p.weight > 0 })),
		}
		if out.State != api.Down {
			var needed []*api.Host
			for _, g := range s.groups {
				needed = append(needed, g.needed()...)
			}
			out.StopsWithout = names(needed)
		}
		if s.replicas != nil {
			out.LosesDataWithout = names(s.replicas.last())
			out.Encryption = m.cephEncryption()
		}
		a := m.advise(s)
		if m.site.Stale && out.State != api.Up { // no command works
			a.remedy = "Power on the controllers that are off, or check their network"
			a.next = ""
		}
		out.Reason = a.reason
		out.Remedy = a.remedy
		out.Next = a.next
		list = append(list, out)
	}
	return list
}

func (s service) state() api.State {
	switch {
	case slices.ContainsFunc(s.groups, (*group).down):
		return api.Down
	case slices.ContainsFunc(s.groups, func(g *group) bool { return g.unknown }):
		return api.Unknown
	case slices.ContainsFunc(s.groups, func(g *group) bool { return g.weak || g.weight(isAbsent) > 0 }):
		return api.Degraded
	}
	return api.Up
}

// advise returns the advice for the most urgent weakness of a service.
func (m *Model) advise(s service) advice {
	for _, g := range slices.Backward(s.groups) { // a dependency fails first
		if g.down() {
			return g.explain()
		}
	}
	for _, g := range s.groups {
		if g.unknown || g.weak || g.weight(isLeaving) > 0 {
			return g.explain()
		}
	}
	for _, g := range s.groups {
		if len(g.needed()) > 0 {
			return g.growth
		}
	}
	if s.endpoint && len(m.site.Config.SiteAddresses) == 0 {
		return advice{"the site has no address, so clients do not fail over to another controller",
			"Set addresses, and get new credentials for clients", editSite}
	}
	return advice{}
}

// explain returns the advice for a group that is not intact.
func (g *group) explain() advice {
	missing := slices.DeleteFunc(slices.Clone(g.providers), func(p provider) bool {
		return p.works() && !p.silent && !restarting(p.Host)
	})
	switch {
	case g.down() && g.repair.reason != "":
		return g.repair
	case len(missing) > 0:
		return repair(missing)
	case !g.down() && !g.weak && !g.unknown:
		joining := List(g.hosts(isLeaving))
		return advice{"the quorum does not include " + joining, "Wait until the quorum includes " + joining, ""}
	case len(g.providers) == 0 && !g.unknown:
		return advice{"no host runs its control plane", g.growth.remedy, g.growth.next}
	}
	return g.report
}

// Addresses returns the site's virtual IPs.
func (m *Model) Addresses() (list []string) {
	for _, prefix := range m.site.Config.SiteAddresses {
		address, _, _ := strings.Cut(prefix, "/")
		list = append(list, address)
	}
	return list
}

// SinglePoints lists the components with a role that only one host has, as "kubernetes on controller-0".
func (m *Model) SinglePoints() (list []string) {
	for _, h := range m.site.Hosts {
		for _, c := range h.Components {
			d := api.Describe(c.Name)
			alone := func(role api.Role) bool {
				members := role.Instances(m.site.Placement).Members()
				return len(members) == 1 && members.Has(h.ID)
			}
			if d.Family == api.OpenStack && m.site.Placement.Cloud.FailsOver() {
				continue
			}
			hypervisor := d.Family == api.OpenStack && m.site.Placement.OpenStack.Has(h.ID)
			if hypervisor || slices.ContainsFunc(d.Roles, alone) {
				list = append(list, c.Name+" on "+h.Name)
			}
		}
	}
	return list
}
