// Package repair runs the repairs of volumes that operators request.
//
// The [Manager] stores a request, and sends it to one host through package poll. That host's [Agent] runs volumed in a
// unit, which takes a snapshot and repairs the file system, and returns the result as its status.
//
// Promises: a repair continues after a failover, and after a restart of the daemon; a host runs one at a time.
//
// Rejected: an automatic repair, because it can delete files; a repair in the next mount, whose timeout would kill it.
package repair

import (
	"time"

	"roost/appliance/api"
)

// Topic is the topic of package poll. Its status is the host's last result.
const Topic = "volume-repair" // frozen: part of a route

// orders is the orders of [Topic].
type orders struct {
	Repair *api.VolumeRepair `json:"repair,omitempty"`
	// Times of repairs by volume; earlier faults are obsolete on all hosts.
	Repaired map[string]time.Time `json:"repaired,omitempty"`
}
