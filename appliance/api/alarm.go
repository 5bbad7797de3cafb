package api

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"
)

// Severity says when a person must act on an alarm.
type Severity string

// Severities, from the least.
const (
	Warning  Severity = "warning"  // at the next visit: a known date or trend will make it a fault
	Minor    Severity = "minor"    // this week: a spare or a background duty is gone
	Major    Severity = "major"    // today: something is weaker, and the next fault will stop it
	Critical Severity = "critical" // now: users are without a service, or data is about to be lost
)

// Rank orders severities: 0 is unknown, and the most severe has the greatest.
func (s Severity) Rank() int { return slices.Index([]Severity{Warning, Minor, Major, Critical}, s) + 1 }

// Condition is one thing that is wrong now, as its source sees it. Kind and entity together are its identity.
type Condition struct {
	Kind     string   `json:"kind,omitempty"` // in the catalogue: disk-failing
	Entity   string   `json:"entity"`         // a path that begins with what has a record: host/ID/disk/SERIAL
	Severity Severity `json:"severity,omitempty"`
	Text     string   `json:"text"`           // what is wrong, with its numbers; one sentence without a full stop
	Next     string   `json:"next,omitempty"` // the command that helps

	// of an alarm that a program or a person raised, instead of those of its kind
	OwnTitle  string `json:"ownTitle,omitempty"`
	OwnRemedy string `json:"ownRemedy,omitempty"`

	Redundant bool `json:"redundant,omitempty"` // other hosts do all the work, so users notice nothing

	Since time.Time `json:"since,omitzero"` // when it began, if the source knows; an alarm has Raised instead
}

// Root returns what has a record of its own, and the entity is part of: host/ID of host/ID/disk/SERIAL.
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

// AlarmID returns the id of the condition's alarm. It begins alike for all that has one root, so that these are read
// together.
func (c *Condition) AlarmID() string {
	root := sha256.Sum256([]byte(c.Root()))
	return hex.EncodeToString(root[:2]) + c.Digest()
}

// Digest tells conditions apart by kind and entity.
func (c *Condition) Digest() string {
	sum := sha256.Sum256([]byte(c.Kind + "\x00" + c.Entity))
	return hex.EncodeToString(sum[:6])
}

// States of an alarm.
const (
	Pending  State = "pending"  // the condition is there, but not for as long as its kind must be to count
	Standing State = "standing" // something is wrong
	Ended    State = "ended"    // it was, within the last day
)

// Alarm is a condition that stands, or stood within the last day, and what people did about it.
type Alarm struct {
	Schema   int    `json:"schema"` // 1
	ID       string `json:"id"`     // of kind and entity, so always the same
	Revision int64  `json:"revision,omitempty"`

	Condition
	Source string   `json:"source"`         // who says so: host/ID, records
	Also   []string `json:"also,omitempty"` // who says so, too; the first of them is the source when that is silent

	Title   string `json:"title,omitempty"`   // of the kind: Disk is failing
	Remedy  string `json:"remedy,omitempty"`  // what to do; one sentence
	Service bool   `json:"service,omitempty"` // users notice it
	Holds   string `json:"holds,omitempty"`   // what it keeps from updates: all, host, last

	State    State     `json:"state"`
	Raised   time.Time `json:"raised"`           // since when the condition is there
	Changed  time.Time `json:"changed"`          // severity or text
	Quiet    time.Time `json:"quiet,omitzero"`   // since when the condition is gone, or a person ended the alarm
	Cleared  time.Time `json:"cleared,omitzero"` // when it ended
	Spells   int       `json:"spells,omitempty"` // how often it was raised since Counted
	Counted  time.Time `json:"counted,omitzero"`
	Unstable bool      `json:"unstable,omitempty"` // it comes and goes, and stands until it was quiet for an hour
	Logged   Severity  `json:"logged,omitempty"`   // that the last event tells of
	Aged     Severity  `json:"aged,omitempty"`     // that it has for its age; its source says a lower one

	Acknowledged *Mark `json:"acknowledged,omitempty"` // somebody is on it
	Shelved      *Mark `json:"shelved,omitempty"`      // out of sight until Mark.Until

	Name  string `json:"name,omitempty"`  // of the host, or what else the entity names; set when it is read
	Cause string `json:"cause,omitempty"` // id of the alarm that this one follows from; set when it is read
	// the kinds of the alarms that follow from this one; set when it is read
	Consequences []string `json:"consequences,omitempty"`
	// false: it is in the memory of the controller that answers, for the store does not take it now
	Stored *bool `json:"stored,omitempty"`
}

// Began returns Raised. If the site's clock was set back behind that, it returns the alarm's last change instead.
func (a *Alarm) Began() time.Time {
	if !a.Changed.IsZero() && a.Changed.Before(a.Raised) {
		return a.Changed
	}
	return a.Raised
}

// Sources returns all who say the alarm.
func (a *Alarm) Sources() []string { return append([]string{a.Source}, a.Also...) }

// Mark is what a person said of an alarm, and the body of POST /v1/alarms/{alarm}/acknowledge and /shelve.
type Mark struct {
	By    string    `json:"by,omitempty"`   // set by the server
	Time  time.Time `json:"time,omitzero"`  // set by the server
	Until time.Time `json:"until,omitzero"` // of a shelved alarm
	Note  string    `json:"note,omitempty"`
}

// Entry is one line of the event log: what became of an alarm, what a program logged, or who did what. The latter are
// lines of the audit record, of which they have Change, Entity, Text, By and Result.
type Entry struct {
	Schema int       `json:"schema"` // 1
	ID     string    `json:"id"`     // grows with time
	Time   time.Time `json:"time"`
	// raised, worse, better, unstable, cleared, acknowledged, shelved, unshelved, logged
	Change string `json:"change"`
	Alarm  string `json:"alarm,omitempty"` // id

	Condition
	Title  string    `json:"title,omitempty"`
	Raised time.Time `json:"raised,omitzero"`  // of the alarm
	By     string    `json:"by,omitempty"`     // whose act it was; empty: nobody's
	ByName string    `json:"byName,omitempty"` // of the host, if By is one; set when it is read
	Note   string    `json:"note,omitempty"`
	Result string    `json:"result,omitempty"` // why an act was refused
	Name   string    `json:"name,omitempty"`   // of the host, or what else the entity names; set when it is read
}

// HostAlarms is what a host finds wrong, and the body of POST /v1/node/alarms. Each source in it is told whole.
type HostAlarms struct {
	Schema  int           `json:"schema"` // 1
	Run     string        `json:"run"`    // of the host's daemon
	Serial  int64         `json:"serial"` // grows with each request of a run, so that one that arrives late is known
	Sources []AlarmSource `json:"sources,omitempty"`
	// of all sources on the host: others have ended. Empty: not known yet
	Names []string  `json:"names,omitempty"`
	Now   time.Time `json:"now,omitzero"` // by the host's clock, which may be wrong
}

// AlarmSource is everything that one source on a host finds wrong now.
type AlarmSource struct {
	Name  string      `json:"name"`
	Wrong []Condition `json:"wrong,omitempty"`
}

// HostLog is what programs on a host logged, and the body of POST /v1/node/log. What the site has of it already is
// passed over.
type HostLog struct {
	Schema   int       `json:"schema"` // 1
	Spool    string    `json:"spool"`  // in which the messages are numbered
	Now      time.Time `json:"now"`    // by the host's clock, which may be wrong
	Messages []Message `json:"messages"`
}

// Message is one that a program on a host logged.
type Message struct {
	Serial   int64     `json:"serial"` // grows with each message of the spool
	Time     time.Time `json:"time"`   // by the host's clock
	Program  string    `json:"program"`
	Severity Severity  `json:"severity,omitempty"`
	Title    string    `json:"title,omitempty"`
	Text     string    `json:"text"`
	More     int       `json:"more,omitempty"` // messages of the program that were left out before it
}

// Remark is what an operator saw: an alarm to raise, and the body of POST /v1/alarms; or a message for the event log,
// and the body of POST /v1/events.
type Remark struct {
	Host     string   `json:"host,omitempty"` // that it is about; empty: the site
	Name     string   `json:"name,omitempty"` // of the alarm, unique on its host
	Severity Severity `json:"severity,omitempty"`
	Title    string   `json:"title,omitempty"`
	Text     string   `json:"text"`             // one sentence
	Remedy   string   `json:"remedy,omitempty"` // what to do about the alarm; one sentence
}

// Notice returns what a program would say for it, which is judged alike.
func (r *Remark) Notice(verb string) *Notice {
	return &Notice{Verb: verb, Name: r.Name, Severity: r.Severity, Title: r.Title, Text: r.Text, Remedy: r.Remedy}
}
