package api

// Kinds of findings.
const (
	HostFinding      = "host"
	GateFinding      = "gate"
	ComponentFinding = "component"
	UnitFinding      = "unit"
	DiskFinding      = "disk"
	ReleaseFinding   = "release"
)

// Finding is a problem on a host that needs attention.
type Finding struct {
	// Type of the affected object.
	Kind    string `json:"kind" enum:"host,gate,component,unit,disk,release"`
	Name    string `json:"name"`           // name of the affected object
	Problem string `json:"problem"`        // one sentence that describes the problem
	Next    string `json:"next,omitempty"` // suggested next step; set by the site, not by hosts
	// Cause of the problem, if programs can act on it.
	Code Code `json:"code,omitempty" enum:"control-plane-on-trial,not-started"`

	Alarm    string   `json:"alarm,omitempty"`    // ID of the corresponding alarm; set by the site
	Severity Severity `json:"severity,omitempty"` // severity of that alarm
}

// WaitsOnTrial reports whether this is a gate that only waits for the control plane to have run long enough.
func (f Finding) WaitsOnTrial() bool { return f.Code == CodeControlPlaneOnTrial }

// GateFailure returns the beginning of a host's reason while a health gate fails. The gate's problem follows.
func GateFailure(gate string) string {
	return "health gate " + gate + " failed: " // frozen: release 0.4 cuts the reason here
}

// Health lists the problems of a host.
type Health struct {
	Host string `json:"host"` // host name
	// ITU-T X.731 availability status.
	Availability State     `json:"availability" enum:"offline,online,starting,available,degraded,failed"`
	Findings     []Finding `json:"findings"` // empty if the host is healthy
}
