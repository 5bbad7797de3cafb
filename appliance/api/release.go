package api

import (
	"strings"
	"time"

	"roost/images"
)

// Release describes a release in the site's depot or in a host's slot. The manifest digest identifies it. If a host
// does not have the digest of a slot, the root hash identifies the release instead.
type Release struct {
	Digest       images.Digest  `json:"digest,omitempty"`       // manifest digest
	Name         string         `json:"name"`                   // name of the recipe
	Version      images.Version `json:"version"`                // version of the release
	Architecture string         `json:"architecture,omitempty"` // Debian architecture name
	Kernel       string         `json:"kernel,omitempty"`       // kernel version
	RootHash     string         `json:"rootHash,omitempty"`     // dm-verity root hash of the root file system
	Size         int64          `json:"size,omitempty"`         // download size in bytes
	Created      time.Time      `json:"created,omitzero"`       // build time
	Current      bool           `json:"current,omitempty"`      // new machines are installed with it

	Components []string `json:"components,omitempty"` // components that it can run; set only for releases in a depot
	// Series of its components, and its features; absent if an earlier version of Roost built it.
	Declaration *images.Declaration `json:"declaration,omitempty"`
	// Its keys; absent if an earlier version of Roost built it.
	Signers *ReleaseSigners `json:"signers,omitempty"`

	// URLs of the controllers that have it; set only on sites with several controllers.
	Controllers []string `json:"controllers,omitempty"`
}

// ReleasePackage is a package in a release. It comes from the SBOM, which the release's signature does not cover.
type ReleasePackage struct {
	Name    string `json:"name"`             // name of the binary package
	Version string `json:"version"`          // Debian version
	Source  string `json:"source"`           // name of the source package
	SHA256  string `json:"sha256,omitempty"` // checksum of the .deb file, hexadecimal
}

// States of an update. They have type State so that all tables format states alike.
const (
	Running State = "running"
	Paused  State = "paused" // a host failed, or an operator paused it; an operator resumes or aborts it
	Done    State = "done"   // finished or aborted; see Reason
)

// Update is a rollout of a release to hosts of the site. Only one can be running or paused at a time.
type Update struct {
	Schema   int    `json:"schema"`             // format version, always 1
	ID       string `json:"id"`                 // sorts by time
	Revision int64  `json:"revision,omitempty"` // store revision of the last change

	Release Release `json:"release"` // release to roll out
	// Number of workers that may be out of service at once, at most 64; controllers and hosts with Ceph go one by one.
	Parallelism int `json:"parallelism"`
	// IDs or names of the hosts to update; the default is every installed host.
	Only    []string `json:"only,omitempty"`
	Force   bool     `json:"force,omitempty"`   // allow a downgrade
	Despite []string `json:"despite,omitempty"` // kinds of alarm that do not block this update
	// Also update hosts that run another recipe; otherwise they are left out.
	ChangeRecipe bool `json:"changeRecipe,omitempty"`
	// Accept a step that cannot be undone: a new major version of Ceph.
	NoWayBack bool `json:"noWayBack,omitempty"`
	// The release has a new major version of Ceph, which stays stopped until it is confirmed; set by the server.
	UpgradesCeph bool `json:"upgradesCeph,omitempty"`
	// Ignore the site's update window.
	Now bool `json:"now,omitempty"`
	// Number of hosts that are updated first, and must then run for soakSeconds without a new alarm or a restart.
	Canary int `json:"canary,omitempty"`
	// Duration of the soak, at most a week; the default is an hour. A soak without canary means one canary.
	SoakSeconds int       `json:"soakSeconds,omitempty"`
	SoakUntil   time.Time `json:"soakUntil,omitzero"` // end of the soak, once it has begun; set by the server
	Soaked      bool      `json:"soaked,omitempty"`   // the soak has passed or was skipped; set by the server
	// The running update waits as scheduled, for the window or the end of the soak; set by the server.
	WaitsFor string `json:"waitsFor,omitempty" enum:"window,soak"`
	// Controllers are updated before the other hosts, because a component changes to a newer series; set by the server.
	ControllersFirst bool `json:"controllersFirst,omitempty"`
	// ID of the update that this one undoes: its hosts go back to their previous release; set by the server.
	Undoes string    `json:"undoes,omitempty"`
	Undone UndoState `json:"undone,omitzero"` // state of an undo; set by the server
	// Consequences of the update, such as outages and the end of rollbacks; set by the server.
	Notes []string `json:"notes,omitempty"`
	// Change nothing, and return the plan with a note on each host's blockers.
	DryRun bool `json:"dryRun,omitempty"`
	// State of the update.
	State State `json:"state" enum:"running,paused,done"`
	// Why the update is waiting or paused, or why it ended without success.
	Reason string `json:"reason,omitempty"`
	// Code of the reason, if programs can act on it; set by the server.
	ReasonCode Code `json:"reasonCode,omitempty" enum:"aborted,outside-window,blocked-by-alarm"`
	// With the code blocked-by-alarm: the kind of alarm to add to despite; set by the server.
	BlockedBy string       `json:"blockedBy,omitempty"`
	Hosts     []HostUpdate `json:"hosts"` // hosts in rollout order

	LeftOut []LeftOut `json:"leftOut,omitempty"` // hosts in service that run another recipe

	By       string    `json:"by,omitempty"`       // operator who started it
	PausedBy string    `json:"pausedBy,omitempty"` // operator who paused it; absent if a failed host paused it
	Started  time.Time `json:"started"`            // start time
	Finished time.Time `json:"finished,omitzero"`  // end time
}

// SetReason replaces the reason and its code, which may be empty.
func (u *Update) SetReason(code Code, reason string) {
	u.Reason = reason
	u.ReasonCode = code
	u.BlockedBy = ""
}

// MaxParallelism is the maximum number of workers that an update takes out of service at once.
const MaxParallelism = 64

// LeftOutNames lists the hosts that the update leaves out, each with its recipe.
func (u *Update) LeftOutNames() string {
	var names []string
	for _, h := range u.LeftOut {
		names = append(names, h.Name+" ("+h.Recipe+")")
	}
	return strings.Join(names, ", ")
}

// LeftOut is a host that an update does not include, because it runs another recipe.
type LeftOut struct {
	Host   string `json:"host"`   // host ID
	Name   string `json:"name"`   // host name
	Recipe string `json:"recipe"` // recipe that the host runs
}

// AlarmOverride is a request that an update ignore alarms of some kinds.
type AlarmOverride struct {
	Kinds []string `json:"kinds"` // kinds of alarm to ignore
}

// HostUpdate is the progress of one host in an update.
type HostUpdate struct {
	Host string `json:"host"` // host ID
	Name string `json:"name"` // host name
	// State of the host in the rollout.
	State        string      `json:"state" enum:"waiting,running,done,failed,skipped"`
	Phase        UpdatePhase `json:"phase,omitempty"`    // phase that the host reports
	Progress     int         `json:"progress,omitempty"` // progress of the phase in percent
	Note         string      `json:"note,omitempty"`     // why the host is waiting or retrying
	Failure      *Failure    `json:"failure,omitempty"`  // evidence, if the release failed
	WasUnhealthy bool        `json:"ailing,omitempty"`   // a health gate was already failing before the host started
	Started      time.Time   `json:"started,omitzero"`   // start time
	Finished     time.Time   `json:"finished,omitzero"`  // end time

	Saved      int64     `json:"saved,omitempty"`     // bytes that the host did not download because of a delta
	Written    int64     `json:"written,omitempty"`   // highest number of written bytes that the host has reported
	Progressed time.Time `json:"progressed,omitzero"` // time at which written or progress last increased

	// Expected duration, from the last updates of this host or else of the others.
	ExpectedSeconds int `json:"expectedSeconds,omitempty"`
	// Expected start of a waiting host; computed on read. It is absent in lists, and while the update is paused or
	// blocked.
	ExpectedStart time.Time `json:"expectedStart,omitzero"`

	Canary      bool     `json:"canary,omitempty"`      // the host is a canary, or is expected to become one
	BootID      string   `json:"bootID,omitempty"`      // boot ID of a canary at the start of its soak
	KnownAlarms []string `json:"knownAlarms,omitempty"` // IDs of a canary's alarms that do not count as new
}

// Prune is a request to delete unused releases from the site's depot, and its result.
type Prune struct {
	// Number of newest releases of each name to keep; the default is 3.
	Keep    int       `json:"keep,omitempty"`
	DryRun  bool      `json:"dry,omitempty"`     // delete nothing, and only list the releases
	Removed []Release `json:"removed,omitempty"` // releases that were deleted, or would be
	Freed   int64     `json:"freed,omitempty"`   // freed space in bytes
}
