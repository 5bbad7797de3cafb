package service

import (
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/manager/service/ceph"
	"roost/appliance/manager/service/site"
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
		if p.Founder = ""; !f.CephKeys && !f.ReportsCeph() {
			p.Founder, p.AutoOSDMemory = f.Active, true
			if len(p.Monitors) > 0 {
				p.Founder, p.Monitors[0] = p.Monitors[0].Host, f.Monitor(p, p.Monitors[0])
			}
		}
		p.AutoMemoryOverhead = !slices.ContainsFunc(f.Hosts, func(h *api.Host) bool {
			return h.Component("openstack-controller") != nil
		})
		return firstPlacement
	}
	ofCeph := func(next func(*api.Placement, *site.Facts) string) func(*api.Placement, *facts) string {
		return func(p *api.Placement, f *facts) string { return next(p, f.Facts) }
	}
	steps := []func(*api.Placement, *facts) string{
		stepActive, ofCeph(ceph.StepFounder), stepIsolations, stepDepartures, stepUnclustered, stepOpenStack,
		stepAddresses, stepSubnets, stepServers, ofCeph(ceph.Step), stepCloud, stepAbsent, stepKVM, stepDatabases,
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
	if !p.Clustered || p.Active == f.Active {
		return ""
	}
	p.Active = f.Active
	return newActive
}

// stepUnclustered gives the vacant roles to the first controller until the site is clustered. That is how the successor
// of a forgotten first controller gets them.
func stepUnclustered(p *api.Placement, f *facts) (change string) {
	first, found := f.FirstInstance(p)
	if p.Clustered || !found {
		return ""
	}
	for _, role := range p.Roles() {
		if role == &p.Monitors && (p.Rebuild != nil || slices.ContainsFunc(f.Hosts, func(h *api.Host) bool {
			return h.ID != first.Host && h.Monitor != nil && h.Monitor.Exists
		})) {
			continue
		}
		if !slices.ContainsFunc(*role, func(in api.Instance) bool { return f.Host(in.Host) != nil }) {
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
			h := f.Host(in.Host)
			_, err := netip.ParseAddr(in.Address)
			if err != nil || h == nil || slices.Contains(h.Addresses, in.Address) {
				continue // a DNS name follows the host
			}
			if f.Address(h.ID, spec.RoleManagement) != "" {
				continue // see stepSubnets
			}
			if now, found := f.Instance(h); found && slices.Contains(h.Addresses, now.Address) {
				(*role)[i].Address, change = now.Address, in.Name+" has the address "+now.Address
			}
		}
	}
	return change
}
