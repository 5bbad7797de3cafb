package ceph

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
)

// Step makes the next change of Ceph's version, roles and requests, and describes it; "" if none is due.
func Step(p *api.Placement, f *site.Facts) string {
	return firstChange(p, f, stepSeries, stepInherited, stepConverted, stepUpgrade, stepRoles,
		stepFullRatio, StepRepair, stepStopping)
}

// stepRoles places the monitors and managers of Ceph.
func stepRoles(p *api.Placement, f *site.Facts) string {
	return firstChange(p, f, stepSecure, dropRoles, stepRebuild, stepStorage, stepMonitors, stepManagers)
}

// firstChange runs the steps until one makes a change, and returns its description.
func firstChange(p *api.Placement, f *site.Facts, steps ...func(*api.Placement, *site.Facts) string) string {
	for _, next := range steps {
		if change := next(p, f); change != "" {
			return change
		}
	}
	return ""
}

// stepSecure records for Ceph's coordinator whether a release in a slot needs unencrypted connections.
func stepSecure(p *api.Placement, f *site.Facts) string {
	secure := api.CephMayRequireEncryption(f.Hosts)
	if f.Config == nil || f.Config.Ceph == nil || secure == p.CephSecure {
		return ""
	}
	p.CephSecure = secure
	if secure {
		return "no host needs unencrypted connections to Ceph"
	}
	return "a host may need unencrypted connections to Ceph"
}

// dropRoles takes the roles from hosts that have no daemons to hand over: forgotten ones, and draining ones while Ceph
// is off. [stepMonitors] finds their monitors in the monitor map and removes them.
func dropRoles(p *api.Placement, f *site.Facts) string {
	off := f.Config == nil || f.Config.Ceph == nil
	for _, role := range []struct {
		name string
		list *api.Instances
	}{{"monitor", &p.Monitors}, {"manager", &p.Managers}} {
		for i, in := range *role.list {
			if in.Host != "" && (f.Host(in.Host) == nil || off && p.Departure(in.Host) != nil) {
				*role.list = slices.Delete(*role.list, i, i+1)
				return "host " + in.Name + " has no Ceph " + role.name + " any more"
			}
		}
	}
	return ""
}

// stepManagers places a manager on every controller. Managers have no quorum and no data, so the order is free.
func stepManagers(p *api.Placement, f *site.Facts) string {
	if !f.RunsCeph(p) {
		return ""
	}
	for i := range p.Managers {
		in := &p.Managers[i]
		h := f.Host(in.Host)
		others := slices.ContainsFunc(p.Managers.Members(), func(m api.Instance) bool {
			return m.Host != in.Host && p.Departure(m.Host) == nil && site.Online(f.Host(m.Host))
		})
		switch {
		case p.Departure(in.Host) != nil && (others || in.State == api.Joining):
			change := "host " + in.Name + " has no Ceph manager any more"
			p.Managers = slices.Delete(p.Managers, i, i+1)
			return change
		// A manager waits for the coordinator, which must be a member.
		case in.State == api.Joining && site.Online(h) && (!others || h.Placement == p.Revision && servesCeph(h)):
			in.State = api.Joined
			in.Since = f.Now
			return "the Ceph manager on host " + in.Name + " is a member"
		}
	}
	for _, c := range f.Candidates(p) {
		if c.Personality.RunsControlPlane() && c.Monitor != nil && !p.Managers.Has(c.ID) {
			p.Managers = append(p.Managers, c.Instance)
			p.Clustered = true
			return "host " + c.Name + " starts a Ceph manager"
		}
	}
	return ""
}

func servesCeph(h *api.Host) bool {
	c := h.Component("ceph")
	return c != nil && (c.State == api.Ready || c.Serving)
}
