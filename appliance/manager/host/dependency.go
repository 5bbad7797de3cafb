package host

import (
	"roost/appliance/api"
	"roost/appliance/api/redundancy"
	"roost/appliance/store"
)

// degradeIfWaiting marks a report as degraded rather than failed if its gates fail only because the components'
// control planes are down on other hosts. Any other report is returned unchanged.
func degradeIfWaiting(tx *store.Tx, h *api.Host, r *api.Report) *api.Report {
	if r.Healthy || r.Serving || len(h.Components) == 0 {
		return r
	}
	others := redundancy.New(store.Topology(tx)).WaitsFor(h, r.Findings)
	if len(others) == 0 {
		return r
	}
	degraded := *r
	degraded.Serving = true
	degraded.Reason = "waiting for the control planes on " + redundancy.List(others) + ": " + r.Reason
	return &degraded
}
