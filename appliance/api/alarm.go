package api

import (
	"crypto/sha256"
	"encoding/hex"
	"strings"
	"time"
)

// Severity is the urgency of an alarm.
type Severity string

// Severities, in ascending order.
const (
	Warning  Severity = "warning"  // act at the next visit: a known date or trend will lead to a fault
	Minor    Severity = "minor"    // act this week: a spare or a background service is lost
	Major    Severity = "major"    // act today: the service is degraded, and the next fault will stop it
	Critical Severity = "critical" // act now: a service is down, or data is about to be lost
)

// Rank orders severities from 1 (warning) to 4 (critical). It returns 0 for an unknown one.
func (s Severity) Rank() int {
	switch s { // several times as fast as a search, and lists of alarms are sorted by it
	case Warning:
		return 1
	case Minor:
		return 2
	case Major:
		return 3
	case Critical:
		return 4
	}
	return 0
}

// Condition is a current fault as reported by its source. Kind and entity together identify it.
type Condition struct {
	Kind     string   `json:"kind,omitempty"`     // kind in the alarm catalog, such as disk-failing
	Entity   string   `json:"entity"`             // path of the affected object, such as host/ID/disk/SERIAL
	Severity Severity `json:"severity,omitempty"` // urgency of the fault
	Text     string   `json:"text"`               // one sentence that describes the fault, without a period
	Next     string   `json:"next,omitempty"`     // command that helps to diagnose or fix the fault

	CustomTitle  string `json:"ownTitle,omitempty"`  // title of a custom alarm; it replaces that of the kind
	CustomRemedy string `json:"ownRemedy,omitempty"` // remedy for this case; it replaces that of the kind

	Redundant bool `json:"redundant,omitempty"` // other hosts cover the work, so users are unaffected

	Device string `json:"-"` // kernel name of a disk with errors; only the host that found the condition has it

	// Start of the condition, if the source reports it; an alarm has raised instead.
	Since time.Time `json:"since,omitzero"`
}

// Root returns the stored object that the entity belongs to: host/ID for host/ID/disk/SERIAL.
func (c *Condition) Root() string {
	kind, rest, part := strings.Cut(c.Entity, "/")
	if !part {
		return kind
	}
	id, _, _ := strings.Cut(rest, "/")
	return c.Entity[:len(kind)+len("/")+len(id)]
}

// Label returns the name that a custom alarm was raised with, and the kind of any other.
func (c *Condition) Label() string {
	if c.Kind != "custom" {
		return c.Kind
	}
	return c.Entity[strings.LastIndex(c.Entity, "/")+1:]
}

// AlarmID returns the ID of the condition's alarm. IDs with the same root share a prefix, so that one range read
// returns them all.
func (c *Condition) AlarmID() string {
	root := sha256.Sum256([]byte(c.Root()))
	return hex.EncodeToString(root[:2]) + c.Digest()
}

// Digest returns a short hash of kind and entity.
func (c *Condition) Digest() string {
	sum := sha256.Sum256([]byte(c.Kind + "\x00" + c.Entity))
	return hex.EncodeToString(sum[:6])
}

// States of an alarm.
const (
	Pending State = "pending"  // the condition has not lasted long enough to be active
	Active  State = "standing" // frozen: JSON value of an active alarm
	Cleared State = "ended"    // cleared within the last day
)

// Alarm is a condition that is pending, active, or was cleared within the last day, with the operators' actions on it.
type Alarm struct {
	Schema   int    `json:"schema"`             // format version, always 1
	ID       string `json:"id"`                 // derived from kind and entity, so it is stable
	Revision int64  `json:"revision,omitempty"` // store revision of the last change

	Condition
	Source string `json:"source"` // source that reports the condition, such as host/ID or records
	// Other sources of the condition; the first one takes over if the source stops reporting.
	OtherSources []string `json:"also,omitempty"`

	Title   string `json:"title,omitempty"`   // title of the kind, such as "Disk is failing"
	Remedy  string `json:"remedy,omitempty"`  // one sentence on how to fix the fault
	Service bool   `json:"service,omitempty"` // the fault affects users
	// Effect on updates: it blocks all hosts (all: also their shutdown) or its host, or makes its host the last one.
	Holds string `json:"holds,omitempty" enum:"all,updates,host,last"`

	// State is the state of the alarm. The values mean pending, active and cleared, in that order.
	State   State     `json:"state" enum:"pending,standing,ended"` // frozen: JSON values
	Raised  time.Time `json:"raised"`                              // start of the condition
	Changed time.Time `json:"changed"`                             // last change of severity or text
	// Time since which the condition is absent, or at which an operator cleared the alarm.
	QuietSince   time.Time `json:"quiet,omitzero"`
	Cleared      time.Time `json:"cleared,omitzero"` // time at which the alarm was cleared
	Occurrences  int       `json:"spells,omitempty"` // how often the alarm was raised since the time in counted
	CountedSince time.Time `json:"counted,omitzero"` // start of the window for flap detection
	// The alarm is flapping, and stays active until the condition has been absent for an hour.
	Unstable bool     `json:"unstable,omitempty"`
	Logged   Severity `json:"logged,omitempty"` // severity in the alarm's last event
	// Severity that the alarm reached by its age, if its source reports a lower one.
	AgedSeverity Severity `json:"aged,omitempty"`

	Acknowledged *Annotation `json:"acknowledged,omitempty"` // set if an operator acknowledged the alarm
	Shelved      *Annotation `json:"shelved,omitempty"`      // set if an operator shelved the alarm

	Name         string   `json:"name,omitempty"`         // display name of the host or other entity; computed on read
	Cause        string   `json:"cause,omitempty"`        // ID of the alarm that caused this one; computed on read
	Consequences []string `json:"consequences,omitempty"` // kinds of the alarms that this one caused; computed on read
	// False if the alarm exists only in the responding controller's memory, because the store is unavailable.
	Stored *bool `json:"stored,omitempty"`
}

// Began returns Raised, or the time of the last change if the site's clock was set back to before Raised.
func (a *Alarm) Began() time.Time {
	if !a.Changed.IsZero() && a.Changed.Before(a.Raised) {
		return a.Changed
	}
	return a.Raised
}

// Sources returns all sources that report the alarm.
func (a *Alarm) Sources() []string { return append([]string{a.Source}, a.OtherSources...) }

// Annotation records that an operator acknowledged or shelved an alarm.
type Annotation struct {
	By    string    `json:"by,omitempty"`   // operator who acted; set by the server
	Time  time.Time `json:"time,omitzero"`  // time of the action; set by the server
	Until time.Time `json:"until,omitzero"` // time until which the alarm is shelved
	Note  string    `json:"note,omitempty"` // free text
}

// Entry is a line of the event log: a change of an alarm, a message of a program, or an audit record. An audit record
// sets only change, entity, text, by and result.
type Entry struct {
	Schema int       `json:"schema"` // format version, always 1
	ID     string    `json:"id"`     // sorts by time
	Time   time.Time `json:"time"`   // time of the event
	// Type of the event: raised, worse, better, unstable, cleared, acknowledged, shelved, unshelved, logged, or an
	// audit action.
	Change string `json:"change"`
	Alarm  string `json:"alarm,omitempty"` // ID of the alarm

	Condition
	Title  string    `json:"title,omitempty"`  // title of the alarm or message
	Raised time.Time `json:"raised,omitzero"`  // time at which the alarm was raised
	By     string    `json:"by,omitempty"`     // actor that caused the event, if any
	ByName string    `json:"byName,omitempty"` // name of the actor if it is a host; computed on read
	Note   string    `json:"note,omitempty"`   // the operator's note
	Result string    `json:"result,omitempty"` // kind of error, if the action was refused
	Name   string    `json:"name,omitempty"`   // display name of the host or other entity; computed on read
}

// HostAlarms is the conditions of a host. Each source in it has its complete set.
type HostAlarms struct {
	Schema int    `json:"schema"` // format version, always 1
	Run    string `json:"run"`    // ID of the current run of the host's daemon
	// Increases with each request of a run, so that a late request is detected.
	Serial  int64         `json:"serial"`
	Sources []AlarmSource `json:"sources,omitempty"` // sources with their conditions
	// Names of all sources on the host; the conditions of any other source are cleared. Empty if not determined yet.
	Names []string  `json:"names,omitempty"`
	Now   time.Time `json:"now,omitzero"` // send time by the host's clock, which may be wrong
}

// AlarmSource is the complete set of conditions of one source on a host.
type AlarmSource struct {
	Name       string      `json:"name"`            // name of the source
	Conditions []Condition `json:"wrong,omitempty"` // all current conditions
}

// HostLog is a batch of messages that programs on a host logged. The site ignores duplicates.
type HostLog struct {
	Schema   int       `json:"schema"`   // format version, always 1
	Spool    string    `json:"spool"`    // ID of the spool that numbers the messages
	Now      time.Time `json:"now"`      // send time by the host's clock, which may be wrong
	Messages []Message `json:"messages"` // messages in the order of their serial numbers
}

// Message is a message that a program on a host logged.
type Message struct {
	Serial   int64     `json:"serial"`             // increases with each message of the spool
	Time     time.Time `json:"time"`               // time by the host's clock
	Program  string    `json:"program"`            // name of the program
	Severity Severity  `json:"severity,omitempty"` // optional severity
	Title    string    `json:"title,omitempty"`    // optional title
	Text     string    `json:"text"`               // the message
	// Number of the program's messages that were dropped before this one.
	More int `json:"more,omitempty"`
}

// ManualReport is an operator's request to raise an alarm or to log an event.
type ManualReport struct {
	Host     string   `json:"host,omitempty"`     // name or ID of the affected host; the default is the site
	Name     string   `json:"name,omitempty"`     // name of the alarm, unique on its host or entity
	Severity Severity `json:"severity,omitempty"` // the default is major for an alarm, and none for an event
	Title    string   `json:"title,omitempty"`    // short title
	Text     string   `json:"text"`               // one sentence
	Remedy   string   `json:"remedy,omitempty"`   // one sentence on how to fix the fault
	// Affected VM, network or pod, instead of a host: openstack/machine/UUID, openstack/network/NAME or
	// kubernetes/pod/NAMESPACE/NAME.
	Entity string `json:"entity,omitempty"`
}

// Notice returns the equivalent notice of a program, so that both are validated alike.
func (r *ManualReport) Notice(verb string) *Notice {
	return &Notice{Verb: verb, Name: r.Name, Severity: r.Severity, Title: r.Title, Text: r.Text, Remedy: r.Remedy}
}
