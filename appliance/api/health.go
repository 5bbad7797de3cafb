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

// Finding is one thing on a host that needs attention.
type Finding struct {
	Kind    string `json:"kind"` // host, gate, component, unit, disk or release
	Name    string `json:"name"`
	Problem string `json:"problem"`        // what is wrong; one sentence
	Next    string `json:"next,omitempty"` // what to do; hosts leave it to the site

	Alarm    string   `json:"alarm,omitempty"`    // id of the alarm that reports it; hosts leave it to the site
	Severity Severity `json:"severity,omitempty"` // of that alarm
}

// Health is all that needs attention on a host.
type Health struct {
	Host         string    `json:"host"` // name
	Availability State     `json:"availability"`
	Findings     []Finding `json:"findings"` // empty: nothing
}
