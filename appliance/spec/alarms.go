package spec

// Alarms are how a site, or one host, judges kinds of alarms other than the catalogue does, by the id of the kind.
//
// They are checked when they are written, against the catalogue of that release. A host that does not know a kind, or
// cannot use a value, judges it as its own catalogue does.
type Alarms map[string]AlarmKind

// AlarmKind changes one kind of alarm. What is left out stays as it is in the catalogue.
type AlarmKind struct {
	Limit *float64 `json:"limit,omitempty"` // measured value from which it is raised, in the unit of the kind
	Worse *float64 `json:"worse,omitempty"` // measured value from which it has its higher severity
	// how long the fault lasts before it is an alarm, for example 30s, 5m or 2h
	After    string `json:"after,omitempty"`
	Quiet    string `json:"quiet,omitempty"`    // how long the fault is gone before the alarm has ended
	Severity string `json:"severity,omitempty"` // the first one: warning, minor, major or critical
	Off      string `json:"off,omitempty"`      // why nobody wants to hear of it; empty: it is on
}
