package service

import (
	"slices"

	"roost/appliance/api"
)

// stepCeph places the monitors and managers of Ceph.
func stepCeph(p *api.Placement, f *facts) string {
	steps := []func(*api.Placement, *facts) string{
		stepCephSecure, dropCeph, stepRebuild, stepStorage, stepMonitors, stepManagers,
	}
	for _, next := range steps {
		if change := next(p, f); change != "" {
			return change
		}
	}
	return ""
}

// stepCephSecure records for Ceph's coordinator whether a release in a slot needs unencrypted connections.
func stepCephSecure(p *api.Placement, f *facts) string {
	secure := api.CephMayRequireEncryption(f.hosts)
	if f.config == nil || f.config.Ceph == nil || secure == p.CephSecure {
		return ""
	}
	p.CephSecure = secure
	if secure {
		return "no host needs unencrypted connections to Ceph"
	}
	return "a host may need unencrypted connections to Ceph"
}

// runsCeph reports whether the site has Ceph, and its cluster has been created.
func (f *facts) runsCeph(p *api.Placement) bool {
	return f.config != nil && f.config.Ceph != nil && p.Founder == ""
}

// dropCeph takes the roles from hosts that have no daemons to hand over: forgotten ones, and draining ones while Ceph
// is off. [stepMonitors] finds their monitors in the monitor map and removes them.
func dropCeph(p *api.Placement, f *facts) string {
	off := f.config == nil || f.config.Ceph == nil
	for _, role := range []struct {
		name string
		list *api.Instances
	}{{"monitor", &p.Monitors}, {"manager", &p.Managers}} {
		for i, in := range *role.list {
			if in.Host != "" && (f.host(in.Host) == nil || off && p.Departure(in.Host) != nil) {
				*role.list = slices.Delete(*role.list, i, i+1)
				return "host " + in.Name + " has no Ceph " + role.name + " any more"
			}
		}
	}
	return ""
}

// stepManagers places a manager on every controller. Managers have no quorum and no data, so the order is free.
func stepManagers(p *api.Placement, f *facts) string {
	if !f.runsCeph(p) {
		return ""
	}
	for i := range p.Managers {
		in := &p.Managers[i]
		h := f.host(in.Host)
		others := slices.ContainsFunc(p.Managers.Members(), func(m api.Instance) bool {
			return m.Host != in.Host && p.Departure(m.Host) == nil && online(f.host(m.Host))
		})
		switch {
		case p.Departure(in.Host) != nil && (others || in.State == api.Joining):
			change := "host " + in.Name + " has no Ceph manager any more"
			p.Managers = slices.Delete(p.Managers, i, i+1)
			return change
		// A manager waits for the coordinator, which must be a member.
		case in.State == api.Joining && online(h) && (!others || h.Placement == p.Revision && servesCeph(h)):
			in.State, in.Since = api.Joined, f.now
			return "the Ceph manager on host " + in.Name + " is a member"
		}
	}
	for _, c := range f.candidates(p) {
		if c.Personality.RunsControlPlane() && c.Monitor != nil && !p.Managers.Has(c.ID) {
			p.Managers, p.Clustered = append(p.Managers, c.instance), true
			return "host " + c.Name + " starts a Ceph manager"
		}
	}
	return ""
}

func servesCeph(h *api.Host) bool {
	c := h.Component("ceph")
	return c != nil && (c.State == api.Ready || c.Serving)
}
