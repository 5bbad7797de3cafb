package api

import (
	"strings"
	"time"
)

// CephRepairPeriod is how long a host may take to complete a repair.
const CephRepairPeriod = 15 * time.Minute

// Actions of a [CephRepair].
const (
	RestartOSD   = "restart-osd"   // start an OSD that is down, without waiting for its back-off
	RecreateOSD  = "recreate-osd"  // purge an OSD that is down, and create an empty one on its disk
	ResetMonitor = "reset-monitor" // replace the database of a monitor with a copy from the others
	PruneCeph    = "prune"         // delete crash dumps and former monitor databases
)

// CephRepairRequest asks a host to repair one of its Ceph daemons.
type CephRepairRequest struct {
	Schema int `json:"schema"` // format version, always 1
	// Kind of the repair.
	Action string `json:"action" enum:"restart-osd,recreate-osd,reset-monitor,prune"`
	Host   string `json:"host"` // name or ID of the host
	// The OSD, by its name such as osd.3, or by the configured path of its disk. Only the actions on an OSD take it.
	OSD string `json:"osd,omitempty"`
}

// Validate checks the request independently of the site.
func (r CephRepairRequest) Validate() error {
	onOSD := r.Action == RestartOSD || r.Action == RecreateOSD
	switch {
	case r.Schema != 1:
		return Invalid.Errorf("cannot repair Ceph: the request must have schema 1")
	case !onOSD && r.Action != ResetMonitor && r.Action != PruneCeph:
		return Invalid.Errorf("cannot repair Ceph: action is %q; want %s, %s, %s or %s", r.Action,
			RestartOSD, RecreateOSD, ResetMonitor, PruneCeph)
	case r.Host == "":
		return Invalid.Errorf("cannot repair Ceph: name a host; see roost host list")
	case !onOSD && r.OSD != "":
		return Invalid.Errorf("cannot repair Ceph: %s takes no OSD", r.Action)
	case onOSD && (len(r.OSD) > 512 || !strings.HasPrefix(r.OSD, "osd.") && !strings.HasPrefix(r.OSD, "/dev/")):
		return Invalid.Errorf("cannot use OSD %q: want its name, such as osd.3, or the path of its disk", r.OSD)
	}
	return nil
}

// CephRepair is a repair in progress. A site has at most one, so that two cannot rely on each other's replicas.
type CephRepair struct {
	ID int64 `json:"id"` // time of the request in Unix microseconds
	// Kind of the repair.
	Action string    `json:"action" enum:"restart-osd,recreate-osd,reset-monitor,prune"`
	Host   string    `json:"host"`          // host ID
	OSD    string    `json:"osd,omitempty"` // OSD, as in the request
	Until  time.Time `json:"until"`         // time at which the request expires
}

// InForce reports whether the repair may still run. A clock that was set far back ends that too. r may be nil.
func (r *CephRepair) InForce(now time.Time) bool {
	return r != nil && now.Before(r.Until) && r.Until.Sub(now) < 2*CephRepairPeriod
}

// CephRepairResult is the outcome of a [CephRepair].
type CephRepairResult struct {
	ID    int64  `json:"id"`              // ID of the repair
	Error string `json:"error,omitempty"` // why it was refused or has failed
}

// Ends reports whether this is the result of a repair. r may be nil.
func (r *CephRepairResult) Ends(repair *CephRepair) bool { return r != nil && r.ID == repair.ID }
