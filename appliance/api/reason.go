package api

import "strings"

// Prefixes of texts that programs parse. Release 0.4 writes and parses them too.
const (
	NoReportSince    = "no report since "            // the reason of an offline host; a time in RFC 3339 follows
	ControlPlaneRuns = "the control plane runs for " // the problem of a gate that waits on trial; a duration follows
	Rejoining        = "rejoining the site"          // the reason of a host that is approved without an installation
)

// WaitsOnTrial reports whether this is a gate that only waits for the control plane to have run long enough.
func (f Finding) WaitsOnTrial() bool {
	return f.Kind == GateFinding && strings.HasPrefix(f.Problem, ControlPlaneRuns)
}
