package catalogue

import (
	"slices"
	"strings"
	"time"
)

// Severity says when a person must act. It is empty where nothing is wrong, or where the source of an alarm decides.
type Severity string

// Severities, from the lowest to the highest.
const (
	Warning  Severity = "warning"  // at the next visit
	Minor    Severity = "minor"    // this week
	Major    Severity = "major"    // today
	Critical Severity = "critical" // now, also at night
)

var severities = []Severity{"", Warning, Minor, Major, Critical}

// AtLeast reports whether a severity is other or higher.
func (s Severity) AtLeast(other Severity) bool {
	return slices.Index(severities, s) >= slices.Index(severities, other)
}

// Hold says what an alarm keeps from updates.
type Hold string

// Holds, from the weakest to the strongest. An empty one keeps nothing back.
const (
	HoldLast Hold = "last" // the host is updated last, and alone
	HoldHost Hold = "host" // the host is not updated
	HoldAll  Hold = "all"  // no further host is updated
)

// Controllers is a value of Kind.Among.
const Controllers = "controllers"

// Duration is written as 30s, 5m or 24h.
type Duration time.Duration

// UnmarshalText implements encoding.TextUnmarshaler.
func (d *Duration) UnmarshalText(text []byte) error {
	parsed, err := time.ParseDuration(string(text))
	*d = Duration(parsed)
	return err
}

// MarshalText implements encoding.TextMarshaler.
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

func (d Duration) String() string {
	text := time.Duration(d).String()
	for _, zero := range []string{"m0s", "h0m"} {
		if strings.HasSuffix(text, zero) {
			text = strings.TrimSuffix(text, zero[1:])
		}
	}
	return text
}

// Kind is one kind of alarm.
type Kind struct {
	ID     string `json:"id" yaml:"id"`
	Area   string `json:"area" yaml:"-"`
	Title  string `json:"title" yaml:"title"`
	Entity string `json:"entity" yaml:"entity"` // what an alarm is about: host/disk is a disk of a host

	// Severity is the lowest that an alarm has. It is empty if the source of each alarm decides.
	Severity Severity `json:"severity,omitempty" yaml:"severity"`
	Worse    *Worse   `json:"worse,omitempty" yaml:"worse"` // nil: it does not become worse
	Limit    *Limit   `json:"limit,omitempty" yaml:"limit"` // nil: nothing is measured

	Means  string `json:"means" yaml:"means"`
	Effect string `json:"effect" yaml:"effect"`
	Remedy []Step `json:"remedy" yaml:"remedy"` // the first step can stand alone, in messages and tables

	// After is how long the fault lasts before it is an alarm, and Quiet how long it is gone before the alarm has
	// ended.
	After Duration `json:"after,omitempty" yaml:"after"`
	Quiet Duration `json:"quiet" yaml:"quiet"`
	Ends  string   `json:"ends,omitempty" yaml:"ends"` // when, where that is not plain; a clause: the disk is replaced

	Service   Severity `json:"service,omitempty" yaml:"service"` // from which on users notice it; empty: they do not
	Holds     Hold     `json:"holds,omitempty" yaml:"holds"`
	HoldsFrom Severity `json:"holdsFrom,omitempty" yaml:"holdsFrom"` // empty: it always does
	// Among narrows down which hosts HoldAll holds back: Controllers, or those that run the component of this name.
	Among string `json:"among,omitempty" yaml:"among"`

	// Causes are the kinds that an alarm can follow from. It follows from an alarm of these if both are about the same
	// host, disk and so on, as far as both name one. If it is more severe than its cause, people must hear of both.
	Causes       []string `json:"causes,omitempty" yaml:"causes"`
	Consequences []string `json:"consequences,omitempty" yaml:"-"`
	Covers       bool     `json:"covers,omitempty" yaml:"covers"` // it causes all alarms about its entity and its parts
	// Independent exempts a kind from Covers: it can be why its host is offline, or its meaning is unknown to Roost.
	Independent bool `json:"independent,omitempty" yaml:"independent"`
	// Central marks a fault of a component's control plane. No alarm of a host that does not run it is a cause.
	Central bool `json:"central,omitempty" yaml:"central"`

	Off string `json:"off,omitempty" yaml:"-"` // why the site or the host does not want to hear of it; empty: it does

	Manual  bool `json:"manual,omitempty" yaml:"manual"`   // only a person ends it, because it tells of one past event
	Planned bool `json:"planned,omitempty" yaml:"planned"` // nothing raises it yet

	// What people read leaves out that a host which is offline causes every other alarm about it.
	ownCauses, otherConsequences, uncovered []string
}

// Worse is when an alarm gets a higher severity. Exactly one of Limit, After and When is set.
type Worse struct {
	Severity Severity `json:"severity" yaml:"severity"`
	Limit    float64  `json:"limit,omitempty" yaml:"limit"` // of the measured value
	After    Duration `json:"after,omitempty" yaml:"after"` // since the alarm was raised
	When     string   `json:"when,omitempty" yaml:"when"`   // a clause: no other host can do its work
}

// Limit is the measured value from which a kind is raised.
type Limit struct {
	Value  float64 `json:"value" yaml:"value"`
	Margin float64 `json:"margin,omitempty" yaml:"margin"` // by which the value must return over the limit
	Below  bool    `json:"below,omitempty" yaml:"below"`   // low values are bad, not high ones
	Unit   string  `json:"unit" yaml:"unit"`               // what is measured: % used
}

// Step is one thing to do.
type Step struct {
	Do  string `json:"do" yaml:"do"`
	Run string `json:"run,omitempty" yaml:"run"` // the command for it; words in capitals are placeholders
}

// Judge returns the severity for a measured value; have is that of the value before, so that a value close to a limit
// does not raise and clear an alarm in turn. Of a kind without a Limit, it returns have.
func (k Kind) Judge(value float64, have Severity) Severity {
	if k.Limit == nil {
		return have
	}
	if k.Worse != nil && k.Worse.Limit != 0 && k.Limit.passed(k.Worse.Limit, value, have.AtLeast(k.Worse.Severity)) {
		return k.Worse.Severity
	}
	if k.Limit.passed(k.Limit.Value, value, have != "") {
		return k.Severity
	}
	return ""
}

func (l *Limit) passed(limit, value float64, already bool) bool {
	margin := 0.0
	if already {
		margin = l.Margin
	}
	if l.Below {
		return value <= limit+margin
	}
	return value >= limit-margin
}

// Disturbs reports whether users notice an alarm of this severity.
func (k Kind) Disturbs(s Severity) bool { return k.Service != "" && s.AtLeast(k.Service) }

// HoldsAt returns what an alarm of this severity keeps from updates.
func (k Kind) HoldsAt(s Severity) Hold {
	if !s.AtLeast(k.HoldsFrom) {
		return ""
	}
	return k.Holds
}

// Always reports whether the kind cannot be switched off: whatever can become critical, and everything about security.
func (k Kind) Always() bool {
	return k.Severity == Critical || k.Worse != nil && k.Worse.Severity == Critical || k.Area == security
}

const security = "Security"

// Fill returns the command with placeholders replaced: HOST by values["HOST"]. A value that a shell would not take as
// one plain word is left out, because names can come from outside.
func (s Step) Fill(values map[string]string) string {
	words := strings.Fields(s.Run)
	for i, word := range words {
		if value := values[word]; isPlain(value) {
			words[i] = value
		}
	}
	return strings.Join(words, " ")
}

// Advises reports whether a command is one of the kind's own, with its placeholders filled.
func (k Kind) Advises(command string) bool {
	words := strings.Fields(command)
	return slices.ContainsFunc(k.Remedy, func(s Step) bool {
		return slices.EqualFunc(strings.Fields(s.Run), words, func(own, word string) bool {
			placeholder := own == strings.ToUpper(own) && isPlain(own)
			return own == word || placeholder && isPlain(word)
		})
	})
}

// isPlain also refuses what a command would take as a flag.
func isPlain(value string) bool {
	const punctuation = "-._:/@+"
	for i, r := range value {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		if !letter && (i == 0 || !strings.ContainsRune(punctuation, r)) {
			return false
		}
	}
	return value != ""
}
