package service

import (
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Changes that are not worth an audit record.
const (
	firstPlacement = "all roles are on the first controller"
	newActive      = "another controller is active"
	newAccounts    = "the operators have changed"
	unusedReserve  = "a reserve of memory applies to no host"
)

// step makes at most one change to a placement, and returns its description, or "" if none is due.
func step(p *api.Placement, f *facts) (change string) {
	if p.Revision == 0 {
		if p.Founder = ""; !f.cephKeys && !f.reportsCeph() {
			p.Founder, p.AutoOSDMemory = f.active, true
			if len(p.Monitors) > 0 {
				p.Founder, p.Monitors[0] = p.Monitors[0].Host, f.monitor(p, p.Monitors[0])
			}
		}
		p.AutoMemoryOverhead = !slices.ContainsFunc(f.hosts, func(h *api.Host) bool {
			return h.Component("openstack-controller") != nil
		})
		return firstPlacement
	}
	steps := []func(*api.Placement, *facts) string{
		stepActive, stepFounder, stepIsolations, stepDepartures, stepUnclustered, stepOpenStack, stepAddresses,
		stepSubnets, stepServers, stepCephSeries, stepInheritedCeph, stepConvertedCeph, stepCephUpgrade, stepCeph,
		stepFullRatio, stepCephRepair, stepCephStopping, stepCloud, stepAbsent, stepKVM, stepDatabases,
	}
	for _, next := range steps {
		if change = next(p, f); change != "" {
			stepActive(p, f) // the change may have set Clustered
			return change
		}
	}
	return ""
}

// stepActive records the active controller once it matters. Every change is sent to all hosts.
func stepActive(p *api.Placement, f *facts) string {
	if !p.Clustered || p.Active == f.active {
		return ""
	}
	p.Active = f.active
	return newActive
}

// stepUnclustered gives the vacant roles to the first controller until the site is clustered. That is how the successor
// of a forgotten first controller gets them.
func stepUnclustered(p *api.Placement, f *facts) (change string) {
	first, found := f.firstInstance(p)
	if p.Clustered || !found {
		return ""
	}
	for _, role := range p.Roles() {
		if role == &p.Monitors && (p.Rebuild != nil || slices.ContainsFunc(f.hosts, func(h *api.Host) bool {
			return h.ID != first.Host && h.Monitor != nil && h.Monitor.Exists
		})) {
			continue
		}
		if !slices.ContainsFunc(*role, func(in api.Instance) bool { return f.host(in.Host) != nil }) {
			*role, change = api.Instances{first}, first.Name+" takes the roles of the first controller"
		}
	}
	return change
}

// stepAddresses follows a host that has moved to another address. A monitor's address is part of the monitor map, so
// it changes only where the placement merely describes the first controller.
func stepAddresses(p *api.Placement, f *facts) (change string) {
	for _, role := range p.Roles() {
		if role == &p.Monitors && p.Clustered {
			continue
		}
		for i, in := range *role {
			h := f.host(in.Host)
			_, err := netip.ParseAddr(in.Address)
			if err != nil || h == nil || slices.Contains(h.Addresses, in.Address) {
				continue // a DNS name follows the host
			}
			if f.address(h.ID, spec.RoleManagement) != "" {
				continue // see stepSubnets
			}
			if now, found := f.instance(h); found && slices.Contains(h.Addresses, now.Address) {
				(*role)[i].Address, change = now.Address, in.Name+" has the address "+now.Address
			}
		}
	}
	return change
}
