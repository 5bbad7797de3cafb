package site

import (
	"slices"

	"roost/appliance/api"
)

// RunsCeph reports whether the site has Ceph, and its cluster has been created.
func (f *Facts) RunsCeph(p *api.Placement) bool {
	return f.Config != nil && f.Config.Ceph != nil && p.Founder == ""
}

// ReportsCeph reports whether any host has a monitor's database or an OSD.
func (f *Facts) ReportsCeph() bool {
	return slices.ContainsFunc(f.Hosts, func(h *api.Host) bool {
		return h.Monitor != nil && (h.Monitor.Exists || h.Monitor.HasOSDs) || OSDsOf(h) > 0
	})
}

// OSDsOf returns the number of OSDs that a host reports.
func OSDsOf(h *api.Host) int {
	if h.Data == nil {
		return 0
	}
	return h.Data.OSDs
}

// HasDisks reports whether a host has OSDs, or is configured to.
func (f *Facts) HasDisks(h *api.Host) bool {
	return OSDsOf(h) > 0 || h.Monitor != nil && h.Monitor.HasOSDs ||
		f.Config.Ceph != nil && len(f.Config.Ceph.On(h.Name)) > 0 && h.Component("ceph") != nil
}

// Data returns the state of the data in Ceph, which is empty if it is unknown.
func (f *Facts) Data(p *api.Placement) *api.DataStatus {
	if h := f.Coordinator(p, p.Managers); h != nil && h.Data != nil {
		return h.Data
	}
	return &api.DataStatus{}
}
