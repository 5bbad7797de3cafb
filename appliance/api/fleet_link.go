package api

import (
	"slices"
	"time"

	"roost/images"
)

// Limits of the link between a site and its hub.
const (
	MaxReportBytes  = 256 << 10
	MaxOrderBytes   = 256 << 10
	MaxReportAlarms = 50
	MaxReportHosts  = 500
	// MaxCalls is the number of concurrent calls to one site. That many stalled calls do not fill the link's flow
	// control window, so heartbeats still pass.
	MaxCalls = 11
)

// FleetReport is the state of a site as it reports it to the hub. It has no field that changes with time alone, and
// does not name the site: the link's certificate does.
type FleetReport struct {
	Hosts  []FleetHost      `json:"hosts,omitempty"`  // installed hosts, at most 500
	Active map[Severity]int `json:"active,omitempty"` // number of active alarms by severity
	Alarms []FleetAlarm     `json:"alarms,omitempty"` // the 50 most severe of them
	// Backups of data; absent without the setting backup.data.
	DataBackup *DataBackupSummary `json:"dataBackup,omitempty"`
	// Applications, at most 60; absent in release 0.4.
	Applications []FleetApplication `json:"applications,omitempty"`

	Allow            []string         `json:"allow,omitempty"`            // permissions of the hub
	HeartbeatSeconds int              `json:"heartbeatSeconds,omitempty"` // interval of heartbeats
	Offline          bool             `json:"offline,omitempty"`          // the site has no link
	Versions         DocumentVersions `json:"versions"`                   // versions of the site's documents
	Drift            []string         `json:"drift,omitempty"`            // fields that differ from the last order
	Retired          []images.Digest  `json:"retired,omitempty"`          // fingerprints of retired controller CAs
	SealingKey       *SealingKey      `json:"sealingKey,omitempty"`       // key for the passwords in orders
	// The site accepts sealed credentials of URLs, and the short form of a sealed patch; absent in release 0.4.
	SealedURLs bool `json:"sealedURLs,omitempty"`

	Update    *TaskStatus `json:"update,omitempty"`    // the last update that the hub requested
	Configure *TaskStatus `json:"configure,omitempty"` // the last order that the hub delivered
}

// FleetHost is a host in a report.
type FleetHost struct {
	Name       string      `json:"name"`                 // host name
	Controller bool        `json:"controller,omitempty"` // the host runs the control plane
	State      string      `json:"state"`                // availability, such as available or offline
	Running    *ReleaseRef `json:"running,omitempty"`    // running release
	Fallback   *ReleaseRef `json:"fallback,omitempty"`   // release in the other slot
}

// ReleaseRef identifies a release.
type ReleaseRef struct {
	Digest  images.Digest  `json:"digest"`  // manifest digest
	Name    string         `json:"name"`    // name of the recipe
	Version images.Version `json:"version"` // version of the release
}

// Ref returns the identity of a release, or nil for nil.
func (r *Release) Ref() *ReleaseRef {
	if r == nil {
		return nil
	}
	return &ReleaseRef{Digest: r.Digest, Name: r.Name, Version: r.Version}
}

func (r ReleaseRef) String() string { return r.Name + " " + string(r.Version) }

// Behind returns the releases of which some host runs an older version. Those of controllers come last.
func (r *FleetReport) Behind(releases []ReleaseRef) []ReleaseRef {
	var first, last []ReleaseRef
	for _, release := range releases {
		behind := false
		controller := false
		for _, h := range r.Hosts {
			if h.Running != nil && h.Running.Name == release.Name && h.Running.Version.Compare(release.Version) < 0 {
				behind = true
				controller = controller || h.Controller
			}
		}
		if controller {
			last = append(last, release)
		} else if behind {
			first = append(first, release)
		}
	}
	return append(first, last...)
}

// Releases returns the distinct releases that the hosts run.
func (r *FleetReport) Releases() (out []ReleaseRef) {
	for _, h := range r.Hosts {
		if h.Running != nil && !slices.Contains(out, *h.Running) {
			out = append(out, *h.Running)
		}
	}
	return out
}

// TaskState is the progress of a site in a campaign.
type TaskState string

// The states of a site in a campaign. A site reports staging, staged, updating, done or failed.
const (
	TaskWaiting  TaskState = "waiting"
	TaskStaging  TaskState = "staging"
	TaskStaged   TaskState = "staged"
	TaskUpdating TaskState = "updating"
	TaskSoaking  TaskState = "soaking"
	TaskDone     TaskState = "done"
	TaskFailed   TaskState = "failed"
	TaskLost     TaskState = "lost"
	TaskSkipped  TaskState = "skipped"
)

// TaskStates returns all states, in order.
func TaskStates() []TaskState {
	return []TaskState{
		TaskWaiting, TaskStaging, TaskStaged, TaskUpdating, TaskSoaking, TaskDone, TaskFailed, TaskLost, TaskSkipped,
	}
}

// Pending reports whether the site has not begun.
func (s TaskState) Pending() bool { return s == TaskWaiting || s == TaskStaging || s == TaskStaged }

// Finished reports whether the state is final. A lost site can still return.
func (s TaskState) Finished() bool { return s == TaskDone || s == TaskFailed || s == TaskSkipped }

// TaskStatus is the progress of a site on a task.
type TaskStatus struct {
	ID     string    `json:"id"`               // ID of the task
	State  TaskState `json:"state"`            // progress
	Reason string    `json:"reason,omitempty"` // why the site waits, or why the task failed
	Window bool      `json:"window,omitempty"` // the site waits for its update window
	Queued bool      `json:"queued,omitempty"` // the site waits only for the hub, other sites or another task
	Hosts  int       `json:"hosts,omitempty"`  // number of hosts that the site's present update has finished
	// Share of the packages that the site has copied, in percent and in steps of 10.
	Copied int `json:"copied,omitempty"`
	// The change was rolled back because the site could not reach the hub with it.
	Uplink bool `json:"uplink,omitempty"`
	// The hub was unreachable after that rollback, too, so the change may be sound.
	Outage bool `json:"outage,omitempty"`
}

// Task is an update or an order that the hub asks a site to carry out.
type Task struct {
	ID       string          `json:"id"`                 // changes with each attempt
	Releases []ReleaseRef    `json:"releases,omitempty"` // one release for each recipe
	Order    *SignedDocument `json:"order,omitempty"`    // the order
	MayBegin bool            `json:"mayBegin,omitempty"` // the site's wave has begun
	Retry    bool            `json:"retry,omitempty"`    // an outage of the hub ended the last attempt
}

// Desired is the state that the hub wants a site to have. The hub sends it again whenever it changes.
type Desired struct {
	Versions  DocumentVersions `json:"versions"`            // versions of the hub's documents
	Documents FleetDocuments   `json:"documents,omitzero"`  // documents that are newer than the site's
	Update    *Task            `json:"update,omitempty"`    // update to stage and begin
	Configure *Task            `json:"configure,omitempty"` // order to apply
	Calls     []Call           `json:"calls,omitempty"`     // calls that wait for the site
	Backup    time.Time        `json:"backup,omitzero"`     // time when the site last uploaded a backup
}

// Call is a connection that a person wants to a site.
type Call struct {
	ID     string `json:"id"`                               // random ID
	Target string `json:"target" enum:"api,kubernetes,ssh"` // service on the active controller
}

// CallTargets returns the services that a call can reach.
func CallTargets() []string { return []string{"api", "kubernetes", "ssh"} }

// TaskRequest is a site's request to begin a task.
type TaskRequest struct {
	ID string `json:"id"` // ID of the task
}

// DeltaRequest is a site's request for a delta.
type DeltaRequest struct {
	Release images.Digest `json:"release"` // release of the site's task
	Base    images.Digest `json:"base"`    // release that the site runs
}

// BackupUpload is the progress of a backup's upload.
type BackupUpload struct {
	Received int64 `json:"received"` // bytes that the hub has stored
}
