package host

import (
	"roost/appliance/api"
	"roost/appliance/store"
)

// excuse returns the report of a host that is degraded rather than failed, if its gates fail only because the control
// planes of its components are down on another host. Any other report is returned as it is.
func excuse(tx *store.Tx, h *api.Host, r *api.Report) *api.Report {
	if r.Healthy || r.Serves {
		return r
	}
	other := h.WaitsFor(r.Findings, store.Hosts().Scan(tx))
	if other == nil {
		return r
	}
	excused := *r
	excused.Serves, excused.Reason = true, "waits for the control planes on "+other.Name+": "+r.Reason
	return &excused
}
