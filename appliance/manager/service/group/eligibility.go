package group

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
)

// facts are the input of a placement, other than the group's record and configuration.
type facts struct {
	now   time.Time
	epoch int64 // epoch of the site
	// The controller has just become active, so a host without a status has not had the time to send one.
	early bool
	nodes []*node
	load  map[string]int // instances of all groups, by host ID

	shutdown   bool // the site is shutting down
	awaitsData bool // Ceph has lost the volumes, and backups have them
}

// node is a host with everything that the site has about its current boot.
type node struct {
	*api.Host
	guard  api.Guard
	fence  *api.Fence
	status *hostStatus // nil: unknown or outdated
}

func (f *facts) node(id string) *node {
	if i := slices.IndexFunc(f.nodes, func(n *node) bool { return n.ID == id }); i >= 0 {
		return f.nodes[i]
	}
	return nil
}

func (n *node) offers(group string) bool { return slices.Contains(n.Supports, api.GroupFeature+group) }
func (n *node) draining() bool           { return n.status != nil && n.status.Draining }
func (n *node) fenced() bool             { return n.fence.IsCleared() && n.fence.BootID == n.BootID }

func (n *node) silent() bool {
	return n.guard.Silent && n.guard.BootID == n.BootID || n.Availability == api.Offline ||
		n.fence != nil && n.fence.BootID == n.BootID
}

func (n *node) statusOf(group string) status {
	if n.status == nil {
		return status{}
	}
	return n.status.Groups[group]
}

// reaches reports whether the host can hold an address, which may be empty.
func (n *node) reaches(address string) bool {
	subnet, _ := netip.ParsePrefix(address)
	return address == "" || slices.ContainsFunc(n.Addresses, func(text string) bool {
		own, _ := netip.ParseAddr(text)
		return subnet.Contains(own) && (n.status == nil || !slices.Contains(n.status.Unlinked, text))
	})
}

// lastResort reports whether the host gets an instance only if no other can take it.
func (n *node) lastResort(now time.Time) bool {
	return now.Before(n.guard.Probation) || n.Operational != api.Enabled || n.Restart != nil || n.Software.Switching()
}

// excluded returns why configuration or release keep the group off a host, or "".
func (p *placer) excluded(n *node) string {
	switch named := slices.Contains(p.spec.Hosts, n.Name); {
	case n.Phase != api.InService:
		return "is not in service"
	case !named && len(p.spec.Hosts) > 0:
		return "is not among the group's hosts"
	case !named && n.Personality == "witness":
		return "is a witness"
	case !n.offers(p.Name):
		return "has a release without the group"
	case p.spec.Volume != "" && !slices.Contains(n.Supports, volumeFeature+p.Name):
		return "has a release without data for the group, Ceph or parts/volumes.yaml"
	case n.Lock != nil:
		return "is locked"
	}
	return ""
}

// unavailable returns why a host cannot take an instance with an address now, apart from earlier failures, or "".
func (p *placer) unavailable(n *node, address string) string {
	switch why := p.excluded(n); {
	case why != "":
		return why
	case n.fence.IsProven():
		return "is fenced"
	case n.silent() || n.fence != nil:
		return "is silent"
	case n.guard.Failed == api.PartDisk, n.guard.Failed == api.PartStorage && p.spec.Volume != "":
		return "has failed in part: " + n.guard.Failed.Failure()
	case n.status == nil && !p.early:
		return "has not reported its service groups"
	case n.draining():
		return "is about to restart"
	case !n.reaches(address):
		return "has no link in the subnet of " + address
	}
	return ""
}

// ineligible is like unavailable, and includes earlier failures.
func (p *placer) ineligible(n *node, address string) string {
	why := p.unavailable(n, address)
	for _, f := range p.Failures {
		if f.HostName == n.Name && p.counts(f) {
			why = cmp.Or(why, "has failed to run the group")
		}
	}
	return why
}

// counts reports whether a failure keeps the group off its host.
func (p *placer) counts(f api.InstanceFailure) bool {
	return p.now.Before(f.Until) || !p.Retry.IsZero()
}

// taken reports whether a host has an instance, or expects another one than that with the index.
func (p *placer) taken(n *node, index int) bool {
	return slices.ContainsFunc(p.Instances, func(in api.ServiceInstance) bool {
		return in.Host == n.ID || in.Index != index && in.Target == n.Name && n.reaches(p.spec.Address(in.Index))
	})
}

// successor returns the best host for the next start of an instance, or nil.
func (p *placer) successor(in *api.ServiceInstance) (best *node) {
	for _, n := range p.nodes {
		switch {
		case p.ineligible(n, p.spec.Address(in.Index)) != "" || p.taken(n, in.Index):
		case n.Name == in.Target:
			return n
		case best == nil || cmp.Or(first(!n.lastResort(p.now), !best.lastResort(p.now)), p.compare(n, best)) < 0:
			best = n
		}
	}
	return best
}

// compare orders hosts by preference.
func (p *placer) compare(a, b *node) int {
	return cmp.Or(
		first(slices.Contains(p.Standby, a.Name), slices.Contains(p.Standby, b.Name)),
		slices.Index(p.spec.Hosts, a.Name)-slices.Index(p.spec.Hosts, b.Name),
		p.load[a.ID]-p.load[b.ID],
		cmp.Compare(a.Name, b.Name),
	)
}

// first orders true before false.
func first(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// choice explains why a host is the successor.
func (p *placer) choice(in *api.ServiceInstance, n *node) string {
	switch {
	case p.spec.Instances() == 0:
		return "every host runs one"
	case slices.Contains(p.Standby, n.Name):
		return n.Name + " was on standby"
	case n.Name == in.Target:
		return n.Name + " was its destination"
	case len(p.spec.Hosts) > 0:
		return n.Name + " was the first eligible one of the group's hosts"
	}
	return n.Name + " was the eligible host with the fewest instances"
}
