package host

import (
	"roost/appliance/api"
	"roost/appliance/store"
)

// degradeIfWaiting marks a report as degraded rather than failed if its gates fail only because the components'
// control planes are down on another host. Any other report is returned unchanged.
func degradeIfWaiting(tx *store.Tx, h *api.Host, r *api.Report) *api.Report {
	if r.Healthy || r.Serving {
		return r
	}
	other := h.WaitsFor(r.Findings, store.Hosts().Scan(tx))
	if other == nil {
		return r
	}
	degraded := *r
	degraded.Serving, degraded.Reason = true, "waiting for the control planes on "+other.Name+": "+r.Reason
	return &degraded
}
