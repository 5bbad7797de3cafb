// Package redundancy derives from a site's records which services work, and which host's loss would stop them.
//
// A service needs groups of hosts, such as a majority of the monitors and any one S3 gateway. [New] builds these
// groups; the site status, the alarm of an offline host and the state of a waiting host are all queries of that model.
//
// Promises: a service that is reported to survive the loss of a host does survive it. While all hosts work and the data
// is clean, the reverse holds too; otherwise the worst case is assumed.
//
// Rejected: asking the components about each host on request, which takes seconds and fails during the outages in which
// the answer matters.
package redundancy

import (
	"cmp"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Model has the services of a site at one moment.
type Model struct {
	site     api.Topology
	hosts    map[string]*api.Host // hosts by ID
	services []service
}

// New returns the model of a site.
func New(s *api.Topology) *Model {
	m := &Model{site: *s, hosts: make(map[string]*api.Host, len(s.Hosts))}
	m.site.Placement = cmp.Or(s.Placement, &api.Placement{})
	m.site.Config = cmp.Or(s.Config, &spec.Config{})
	m.site.Hosts = nil
	for _, h := range s.Hosts {
		if h.Phase == api.Discovered {
			continue
		}
		if s.Stale && m.unreachable(h.ID) {
			lost := *h
			h = &lost
			lost.Availability = api.Offline
		}
		m.hosts[h.ID] = h
		m.site.Hosts = append(m.site.Hosts, h)
	}
	slices.SortFunc(m.site.Hosts, func(a, b *api.Host) int { return strings.Compare(a.Name, b.Name) })
	m.services = m.build()
	for _, s := range m.services {
		for _, g := range s.groups {
			for i, p := range g.providers {
				g.providers[i].silent = m.unreachable(p.ID)
			}
		}
	}
	return m
}

// unreachable reports whether a host is a member of the store that does not respond.
func (m *Model) unreachable(host string) bool {
	return slices.ContainsFunc(m.site.Members, func(v api.Member) bool {
		return v.Host == host && !v.UnreachableSince.IsZero()
	})
}

// host returns the record of a host, or an offline substitute if it was removed from the site.
func (m *Model) host(id, name string) *api.Host {
	if h := m.hosts[id]; h != nil {
		return h
	}
	return &api.Host{ID: id, Name: cmp.Or(name, id), HostStatus: api.HostStatus{Availability: api.Offline}}
}

// named is like host, for a name that a component reports.
func (m *Model) named(name string) *api.Host {
	at, found := slices.BinarySearchFunc(m.site.Hosts, name, func(h *api.Host, name string) int {
		return strings.Compare(h.Name, name)
	})
	if found {
		return m.site.Hosts[at]
	}
	return m.host("name/"+name, name)
}

// where returns the approved hosts that match.
func (m *Model) where(match func(*api.Host) bool) (hosts []*api.Host) {
	for _, h := range m.site.Hosts {
		if match(h) {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

// reporter returns the host with the best cluster-wide report of a family, or nil. That is the coordinator. Until a new
// one has reported, it is the host whose record with such a report is the newest.
func (m *Model) reporter(family string, reports func(*api.Host) bool) (best *api.Host) {
	role := m.site.Placement.ControlPlanes(family)
	for _, in := range role {
		switch h := m.hosts[in.Host]; {
		case h == nil || !reports(h):
		case m.site.Placement.Coordinates(role, h.ID):
			return h
		case best == nil || h.LastSeen.After(best.LastSeen):
			best = h
		}
	}
	return best
}

func offline(h *api.Host) bool { return h.Availability == api.Offline }

// restarting reports whether a host is down for a planned restart, or may go down for one at any moment.
func restarting(h *api.Host) bool {
	return h.Restart != nil || h.Software.Phase == api.UpdateArmed || h.Software.Rollback != "" ||
		offline(h) && h.Software.Switching()
}

func names(hosts []*api.Host) (list []string) {
	for _, h := range hosts {
		list = append(list, h.Name)
	}
	slices.Sort(list)
	return slices.Compact(list)
}
