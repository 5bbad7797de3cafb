package redundancy

import (
	"slices"

	"roost/appliance/api"
)

// provider is a host in a group.
type provider struct {
	*api.Host
	weight  int  // votes, instances or replicas that are lost with it
	faulty  bool // the provider does not do its part, even if it is online
	pending bool // the provider runs, but has not joined the others yet
	silent  bool // its member of the store is unreachable, which is known long before a host counts as offline
}

func (p provider) works() bool { return !p.faulty && !offline(p.Host) }

// group is a set of hosts that works until more than its spare weight is lost.
type group struct {
	providers []provider
	spare     int

	unknown bool // the providers have not been reported
	stopped bool // its component reports that it does not work
	weak    bool // its component reports missing replicas, so no spare can be assumed

	report advice // explains unknown, stopped or weak
	repair advice // if set, the only way to end an outage
	growth advice // explains why it depends on one host although all providers work
}

// majority returns a group that needs a quorum of its providers.
func majority(providers []provider) *group {
	return &group{providers: providers, spare: len(providers) - (len(providers)/2 + 1)}
}

// anyOne returns a group that needs one of its providers.
func anyOne(providers []provider) *group {
	return &group{providers: providers, spare: len(providers) - 1}
}

// weight returns the total weight of the providers that match.
func (g *group) weight(match func(provider) bool) (sum int) {
	for _, p := range g.providers {
		if match(p) {
			sum += p.weight
		}
	}
	return sum
}

// hosts returns the providers that match.
func (g *group) hosts(match func(provider) bool) (hosts []*api.Host) {
	for _, p := range g.providers {
		if match(p) {
			hosts = append(hosts, p.Host)
		}
	}
	return hosts
}

func isMissing(p provider) bool { return !p.works() }
func isAbsent(p provider) bool  { return !p.works() || p.pending }
func isLeaving(p provider) bool { return isAbsent(p) || p.silent || restarting(p.Host) }

// short reports whether too many providers are missing.
func (g *group) short() bool { return !g.unknown && g.weight(isMissing) > g.spare }

func (g *group) down() bool { return g.stopped || g.short() }

// has reports whether a host contributes to the group.
func (g *group) has(id string) bool {
	return slices.ContainsFunc(g.providers, func(p provider) bool { return p.ID == id && p.weight > 0 })
}

// needed returns the working hosts whose loss would stop the group, now or during the pending restarts. If these
// restarts stop it anyway, the restarting hosts are needed.
func (g *group) needed() []*api.Host {
	lost := g.weight(isMissing)
	later := g.weight(isLeaving)
	return g.hosts(func(p provider) bool {
		switch {
		case !p.works() || p.weight == 0:
			return false
		case g.weak || lost+p.weight > g.spare:
			return true
		case isLeaving(p):
			return later > g.spare
		}
		return later+p.weight > g.spare
	})
}
