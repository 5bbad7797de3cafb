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

	Alarm    string   `json:"alarm,omitempty"`    // ID of the corresponding alarm; set by the site
	Severity Severity `json:"severity,omitempty"` // severity of that alarm
}

// Health lists the problems of a host.
type Health struct {
	Host string `json:"host"` // host name
	// ITU-T X.731 availability status.
	Availability State     `json:"availability" enum:"offline,online,starting,available,degraded,failed"`
	Findings     []Finding `json:"findings"` // empty if the host is healthy
}
