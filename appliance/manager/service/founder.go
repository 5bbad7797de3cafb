package service

import (
	"slices"

	"roost/appliance/api"
)

// stepFounder withdraws the permission to create the Ceph cluster once one exists or may exist. Only the first
// placement of a site grants it. It passes to another host only if the founder has left and cannot have used it.
func stepFounder(p *api.Placement, f *facts) string {
	if p.Founder == "" {
		return ""
	}
	gone, departure := f.host(p.Founder) == nil, p.Departure(p.Founder)
	switch {
	case f.reportsCeph():
		p.Founder = ""
		return "the Ceph cluster exists"
	case gone && f.cephKeys && (departure == nil || departure.KeepDisks):
		p.Founder = ""
		return "the former first controller may have created the Ceph cluster"
	case !gone && departure == nil && p.Monitors.Has(p.Founder):
		return ""
	case f.cephKeys && (!gone && p.Monitors.Has(p.Founder) || !f.allDisksReported()):
		return "" // the reports will show whether it has created the cluster
	}
	if _, found := f.firstInstance(p); !found && !p.Clustered && f.config.Ceph == nil {
		return "" // a successor of the first controller may still come, and take its roles
	}
	in, found := f.heir(p)
	if !found {
		return ""
	}
	p.Founder, p.Monitors, p.Managers = in.Host, api.Instances{f.monitor(p, in)}, api.Instances{in}
	return in.Name + " may create the Ceph cluster"
}

// reportsCeph reports whether any host has a monitor's database or an OSD.
func (f *facts) reportsCeph() bool {
	return slices.ContainsFunc(f.hosts, func(h *api.Host) bool {
		return h.Monitor != nil && (h.Monitor.Exists || h.Monitor.HasOSDs) || osdsOf(h) > 0
	})
}

// allDisksReported reports whether every host that may have an OSD is online, and would report it.
func (f *facts) allDisksReported() bool {
	return !slices.ContainsFunc(f.hosts, func(h *api.Host) bool {
		return h.Phase == api.InService && f.hasDisks(h) && (!online(h) || !h.IsCommitted())
	})
}
