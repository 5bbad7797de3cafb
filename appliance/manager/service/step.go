package service

import (
	"net/netip"
	"slices"

	"roost/appliance/api"
	"roost/appliance/manager/service/ceph"
	"roost/appliance/manager/service/site"
	"roost/appliance/spec"
)

// edit is a change of the placement. The zero value means that none is due.
type edit struct {
	description string
	routine     bool // the edit is not worth an audit record
}

// step makes at most one change to a placement, and returns it.
func step(p *api.Placement, f *facts) edit {
	if p.Revision == 0 {
		p.Founder = ""
		if !f.CephKeys && !f.ReportsCeph() {
			p.Founder = f.Active
			p.AutoOSDMemory = true
			p.CapOSDMemory = true
			if len(p.Monitors) > 0 {
				p.Founder = p.Monitors[0].Host
				p.Monitors[0] = f.Monitor(p, p.Monitors[0])
			}
		}
		p.AutoMemoryOverhead = !slices.ContainsFunc(f.Hosts, func(h *api.Host) bool {
			return h.Component("openstack-controller") != nil
		})
		return edit{description: "all roles are on the first controller", routine: true}
	}
	if stepActive(p, f) {
		return edit{description: "another controller is active", routine: true}
	}
	ofCeph := func(next func(*api.Placement, *site.Facts) string) func(*api.Placement, *facts) string {
		return func(p *api.Placement, f *facts) string { return next(p, f.Facts) }
	}
	steps := []func(*api.Placement, *facts) string{
		ofCeph(ceph.StepFounder), stepIsolations, stepDepartures, stepUnclustered, stepOpenStack,
		stepAddresses, stepSubnets, stepServers, ofCeph(ceph.Step), stepCloud, stepControllers, stepAbsent, stepKVM,
		stepDatabases,
	}
	for _, next := range steps {
		if change := next(p, f); change != "" {
			stepActive(p, f) // the change may have set Clustered
			return edit{description: change}
		}
	}
	return edit{}
}

// stepActive records the active controller once it matters, and reports whether it is another one. Every change is sent
// to all hosts.
func stepActive(p *api.Placement, f *facts) bool {
	if !p.Clustered || p.Active == f.Active {
		return false
	}
	p.Active = f.Active
	return true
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
			*role = api.Instances{first}
			change = first.Name + " takes the roles of the first controller"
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
				(*role)[i].Address = now.Address
				change = in.Name + " has the address " + now.Address
			}
		}
	}
	return change
}
