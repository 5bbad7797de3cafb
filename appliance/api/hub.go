package api

import (
	"time"

	"roost/images"
)

// States of a site at the hub.
const (
	SitePlanned   = "planned"   // admitted, and has never reported
	SiteCalling   = "calling"   // planned, and a machine that has booted its medium waits for the installation
	SiteConnected = "connected" // its link is up
	SiteNoQuorum  = "no-quorum" // only controllers without quorum have links, so its report may be out of date
	SiteSilent    = "silent"    // its link is down, so its report may be out of date
	SiteOffline   = "offline"   // the site has no link, and reports by file
	SiteRemoved   = "removed"   // returned only on request
)

// SiteUnconfirmed is a further value of state in a selector. It means [StepConfirmation], whatever
// the state of the link is.
const SiteUnconfirmed = "unconfirmed"

// FleetSite is the hub's record of a site.
type FleetSite struct {
	ID     string            `json:"id"`               // SHA-256 of the site's root certificate
	Name   string            `json:"name"`             // name in the fleet
	Group  string            `json:"group"`            // group, from the site's admission
	Labels map[string]string `json:"labels,omitempty"` // labels, which select sites and give no rights
	// State of the link. Unless it is connected, the other fields describe the time in lastSeen.
	State    string    `json:"state" enum:"planned,calling,connected,no-quorum,silent,offline,removed"`
	LastSeen time.Time `json:"lastSeen,omitzero"` // time of the last heartbeat or report
	// Step that the site waits for; absent once it is in full service.
	WaitsFor SiteStep `json:"waitsFor,omitempty" enum:"medium,machine,installation,completion,report,confirmation"`
	// Links of the controllers without quorum, by name. In a connected site, these are cut off from the active one.
	DiagnosticLinks []DiagnosticLink `json:"diagnosticLinks,omitempty"`

	Hosts    int          `json:"hosts"`              // number of hosts
	Releases []ReleaseRef `json:"releases,omitempty"` // releases that the hosts run
	Drift    []string     `json:"drift,omitempty"`    // fields that differ from the last order
	Charter  int64        `json:"charter,omitempty"`  // serial of the site's charter
	// Number of active alarms by severity, with those of the hub about the site, and without shelved ones.
	Active  map[Severity]int `json:"active,omitempty"`
	Shelved int              `json:"shelved,omitempty"` // number of alarms that are shelved at the hub
	// Time at which the site's newest backup arrived at the hub.
	NewestBackup time.Time `json:"newestBackup,omitzero"`
	// Backups of data; absent unless the site reports a target for them.
	DataBackup *DataBackupSummary `json:"dataBackup,omitempty"`

	Report  *FleetReport  `json:"report,omitempty"`  // last report; omitted in lists
	Backups []FleetBackup `json:"backups,omitempty"` // backups at the hub, newest first; omitted in lists
	// Admission and last order. Lists have them only on request, and prefer an order that is still to be applied.
	Documents FleetDocuments `json:"documents,omitzero"`
	// ID of the running, paused or stopped campaign that is delivering that order; only in lists with documents.
	Campaign string `json:"campaign,omitempty"`
	// Fingerprints of the controller CAs that the hub refuses; omitted in lists without documents.
	Retired []images.Digest `json:"retired,omitempty"`
	// Releases of the campaigns that a site will follow once it has reported; omitted in lists.
	Target []ReleaseRef `json:"target,omitempty"`
}

// FleetBackup is a backup of a site at the hub.
type FleetBackup struct {
	Name string    `json:"name"` // file name
	Time time.Time `json:"time"` // time of arrival
	Size int64     `json:"size"` // size in bytes
	// Time of the state in it, by the site's clock; absent if the hub has stored it without that time.
	Created time.Time `json:"created,omitzero"`
}

// FleetAlarm is an active alarm of a site, or an alarm of the hub about sites or campaigns.
type FleetAlarm struct {
	ID       string    `json:"id"`               // stable ID; at the hub, it is unique in the fleet
	Kind     string    `json:"kind"`             // kind in the alarm catalog
	Severity Severity  `json:"severity"`         // urgency
	Name     string    `json:"name,omitempty"`   // display name of the host or other entity
	Title    string    `json:"title"`            // title of the kind
	Text     string    `json:"text"`             // one sentence that describes the fault
	Remedy   string    `json:"remedy,omitempty"` // one sentence on how to fix it
	Raised   time.Time `json:"raised"`           // start of the condition

	Site  string `json:"site,omitempty"`  // name of the site; set by the hub
	Group string `json:"group,omitempty"` // group of the site; set by the hub
	Stale bool   `json:"stale,omitempty"` // the site is not connected, so the alarm may have cleared; set by the hub
	// Selector of the sites that an alarm about several sites covers; set by the hub.
	Select string `json:"select,omitempty"`
	// Command that helps to diagnose or fix the fault; set by the hub for its own alarms.
	Next string `json:"next,omitempty"`

	Acknowledged *Annotation `json:"acknowledged,omitempty"` // set if it was acknowledged at the hub
	Shelved      *Annotation `json:"shelved,omitempty"`      // set if it is shelved at the hub
}

// IsAbout reports whether an alarm that the hub lists for the name of a site is about that site, and not about a
// campaign or the hub.
func (a FleetAlarm) IsAbout(site string) bool { return a.Site == site || a.Select != "" }

// HubPage is one page of a list at the hub.
type HubPage[T any] struct {
	Items []T    `json:"items"`          // objects of this page
	Found int    `json:"found"`          // number of objects on all pages; 0 for the audit log
	Next  string `json:"next,omitempty"` // value of the parameter after for the next page; absent on the last page
}

// FleetStatus summarizes the sites that the caller has access to.
type FleetStatus struct {
	Name     string           `json:"name"`     // name of the fleet
	Caller   Person           `json:"caller"`   // the caller, with their role and groups
	Sites    map[string]int   `json:"sites"`    // number of sites by state
	Active   map[Severity]int `json:"active"`   // number of alarms by severity, without shelved ones
	Kinds    []AlarmCount     `json:"kinds"`    // those alarms by kind, custom ones by title; most severe first
	Releases []ReleaseCount   `json:"releases"` // releases that sites run, newest first

	Shelved int `json:"shelved,omitempty"` // number of alarms that are shelved at the hub
	// Number of active alarms that are critical or major, and not acknowledged.
	Urgent      int `json:"urgent,omitempty"`
	Unconfirmed int `json:"unconfirmed,omitempty"` // number of installed sites that wait for their confirmation

	Backup time.Time `json:"backup,omitzero"` // time of the hub's newest backup of itself
	// Whether another hub is waiting to take over; absent if there is none, and none is expected.
	Standby string `json:"standby,omitempty" enum:"ready,missing"`
}

// AlarmCount is the number of alarms of one kind, or of the custom alarms with one title.
type AlarmCount struct {
	Kind     string   `json:"kind"`     // kind in the alarm catalog
	Title    string   `json:"title"`    // title of the kind, or of the custom alarms
	Severity Severity `json:"severity"` // highest severity
	Count    int      `json:"count"`    // number of alarms

	Active map[Severity]int `json:"active,omitempty"` // number of alarms by severity
}

// IsCustom reports whether the alarms are custom ones, which only their title distinguishes.
func (c AlarmCount) IsCustom() bool { return c.Kind == "custom" }

// ReleaseCount is the number of sites that run a release.
type ReleaseCount struct {
	ReleaseRef
	Sites int `json:"sites"` // number of sites with a host that runs it
}

// HubRelease is a release in the hub's depot.
type HubRelease struct {
	ReleaseCount
	Size     int64     `json:"size"`     // download size in bytes
	Created  time.Time `json:"created"`  // build time
	Packages int       `json:"packages"` // number of packages and Go modules in its SBOM; 0 if it has none
	// Level of the release of Roost that has built it, such as 4 for 0.4. A hub of release 0.4 omits it.
	Level images.Level `json:"level,omitempty"`
}

// HubPackage is the package of an application in the hub's depot.
type HubPackage struct {
	Package string    `json:"package"`           // name and digest, as in a configuration
	Version string    `json:"version,omitempty"` // version of its chart; absent if the package is damaged
	Size    int64     `json:"size"`              // bytes of its chart and its images
	Pushed  time.Time `json:"pushed"`            // time of its last push
}

// LabelChange is a change of a site's labels.
type LabelChange struct {
	Set    map[string]string `json:"set,omitempty"`    // labels to add or change
	Remove []string          `json:"remove,omitempty"` // names of labels to remove
}

// PackageSearch is the result of a search for a package in the releases that sites have.
type PackageSearch struct {
	Matches []PackageMatch `json:"matches"` // releases that contain a matching package
	// Sites that were not or not fully searched: they have not reported, or the hub has no SBOM of a release of theirs.
	Unknown []string `json:"unknown"`
	// No release has a package of that name, in any version. The name may be wrong.
	UnknownName bool `json:"unknownName,omitempty"`
	// Name and version of each package of that name whose version does not match, in the depot or at a site.
	Others []string `json:"others,omitempty"`
}

// PackageMatch is a release with packages that match a search, and the sites that have it.
type PackageMatch struct {
	Release  ReleaseRef `json:"release"`            // the release
	Packages []string   `json:"packages"`           // name and version of each matching package
	Running  []string   `json:"running,omitempty"`  // sites with a host that runs the release
	Fallback []string   `json:"fallback,omitempty"` // sites with a host that can roll back to it
}

// HubReceiver is a receiver of the fleet's alarms.
type HubReceiver struct {
	Receiver
	Select string `json:"select,omitempty"` // selector of the sites whose alarms it gets; the default is all
}

// HubTicket lets a browser sign in to the hub once.
type HubTicket struct {
	Path    string    `json:"path"`    // path to open at the hub
	Expires time.Time `json:"expires"` // time until which it works
}

// HubPerson is a person with their sessions at the hub's pages.
type HubPerson struct {
	Person
	Sessions []HubSession `json:"sessions"` // sessions and unused sign-in links, newest first
}

// HubSession is a browser that is signed in to the hub, or a sign-in link that no browser has used.
type HubSession struct {
	ID      string    `json:"id"`                // ID, which is not a secret
	Person  string    `json:"person"`            // name of the person
	Link    bool      `json:"link,omitempty"`    // it is an unused sign-in link
	Current bool      `json:"current,omitempty"` // the request was made in this session
	Source  string    `json:"source,omitempty"`  // IP address from which the browser signed in
	Agent   string    `json:"agent,omitempty"`   // User-Agent of the browser
	Started time.Time `json:"started"`           // time of the sign-in, or at which the link was issued
	Expires time.Time `json:"expires"`           // time at which it ends by itself
}

// Browser returns the names of the browser and the device, as [Session.Browser] does.
func (s HubSession) Browser() string {
	if s.Link {
		return "unused sign-in link"
	}
	return (&Session{Agent: s.Agent}).Browser()
}
