package ceph

import (
	"slices"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
)

// StepFounder withdraws the permission to create the Ceph cluster once one exists or may exist. Only the first
// placement of a site grants it. It passes to another host only if the founder has left and cannot have used it.
func StepFounder(p *api.Placement, f *site.Facts) string {
	if p.Founder == "" {
		return ""
	}
	gone := f.Host(p.Founder) == nil
	departure := p.Departure(p.Founder)
	switch {
	case f.ReportsCeph():
		p.Founder = ""
		return "the Ceph cluster exists"
	case gone && f.CephKeys && (departure == nil || departure.KeepDisks):
		p.Founder = ""
		return "the former first controller may have created the Ceph cluster"
	case !gone && departure == nil && p.Monitors.Has(p.Founder):
		return ""
	case f.CephKeys && (!gone && p.Monitors.Has(p.Founder) || !allDisksReported(f)):
		return "" // the reports will show whether it has created the cluster
	}
	if _, found := f.FirstInstance(p); !found && !p.Clustered && f.Config.Ceph == nil {
		return "" // a successor of the first controller may still come, and take its roles
	}
	in, found := f.Heir(p)
	if !found {
		return ""
	}
	p.Monitors = api.Instances{f.Monitor(p, in)}
	p.Founder = in.Host
	p.Managers = api.Instances{in}
	return in.Name + " may create the Ceph cluster"
}

// allDisksReported reports whether every host that may have an OSD is online, and would report it.
func allDisksReported(f *site.Facts) bool {
	return !slices.ContainsFunc(f.Hosts, func(h *api.Host) bool {
		return h.Phase == api.InService && f.HasDisks(h) && (!site.Online(h) || !h.IsCommitted())
	})
}
