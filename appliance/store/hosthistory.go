package store

import (
	"encoding/json"

	"roost/appliance/spec"
)

// HostHistory is the retained revisions of a host's configuration.
type HostHistory struct {
	Schema    int            `json:"schema"`    // version of this format, 1
	Revisions []HostRevision `json:"revisions"` // the oldest first
}

// HostRevision is a revision of a host's configuration with its settings, which may include passwords.
type HostRevision struct {
	spec.HostRevision
	Site  int64           `json:"site,omitempty"` // revision of the site configuration; 0: the site had none yet
	Patch json.RawMessage `json:"patch"`          // the settings, as a merge patch of that revision
}

// HostHistories holds the history of each host whose configuration an operator has changed, by host ID.
func HostHistories() Table[HostHistory] { return TableOf[HostHistory]("confighistory") }
