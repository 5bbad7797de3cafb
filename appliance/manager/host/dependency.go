package host

import (
	"slices"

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
	down := slices.ContainsFunc(others, func(o *api.Host) bool { return o.Availability != api.Starting })
	if len(others) == 0 || !down && !hasFailedComponent(r.Components) { // it starts together with them
		return r
	}
	degraded := *r
	degraded.Serving = true
	degraded.Reason = "waiting for the control planes on " + redundancy.List(others) + ": " + r.Reason
	degraded.ReasonCode = api.CodeAwaitsControlPlanes
	return &degraded
}
