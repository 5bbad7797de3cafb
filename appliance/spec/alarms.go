package spec

// Alarms overrides the alarm catalog for a site or a host, by alarm kind.
//
// Overrides are validated against the catalog of the release that stores them. A host ignores an override whose kind
// or value its own catalog does not support.
type Alarms map[string]AlarmKind

// AlarmKind overrides the settings of one alarm kind. Omitted fields keep the catalog's values.
type AlarmKind struct {
	// Limit is the threshold at which the alarm is raised, in the unit that roost alarm explain shows.
	Limit *float64 `json:"limit,omitempty" example:"85"`
	// Worse is the threshold at which the alarm escalates to its higher severity.
	Worse *float64 `json:"worse,omitempty" example:"97"`
	// After is the time for which the condition must persist before the alarm is raised, at most 24h.
	After string `json:"after,omitempty" example:"5m"`
	// Quiet is the time for which the condition must be absent before the alarm clears, from 1s to 168h.
	Quiet string `json:"quiet,omitempty" example:"10m"`
	// Severity is the severity with which the alarm is raised.
	Severity string `json:"severity,omitempty" enum:"warning,minor,major,critical"`
	// Off disables the alarm kind. The value is the reason: one line of up to 500 bytes. Security alarms and kinds
	// that can be critical cannot be disabled.
	Off string `json:"off,omitempty" example:"handled by another monitor"`
}
