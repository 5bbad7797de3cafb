package catalogue

import (
	"slices"
	"strings"
	"time"
)

// Severity is the urgency of an alarm. It is empty if there is no condition, or if the alarm's source sets it.
type Severity string

// Severities, from the lowest to the highest.
const (
	Warning  Severity = "warning"  // needs attention at the next visit
	Minor    Severity = "minor"    // this week
	Major    Severity = "major"    // today
	Critical Severity = "critical" // immediately, even at night
)

var severities = []Severity{"", Warning, Minor, Major, Critical}

// AtLeast reports whether s is at least as severe as other.
func (s Severity) AtLeast(other Severity) bool {
	return slices.Index(severities, s) >= slices.Index(severities, other)
}

// Hold is the scope of updates that an alarm blocks.
type Hold string

// Holds, from the weakest to the strongest. The empty Hold blocks nothing.
const (
	HoldLast    Hold = "last"    // the host is updated last, and alone
	HoldHost    Hold = "host"    // the host is not updated
	HoldUpdates Hold = "updates" // no further host is updated
	HoldAll     Hold = "all"     // the same, and no host is shut down without force
)

// Rank orders the holds from the weakest to the strongest. It is negative for an unknown one.
func (h Hold) Rank() int {
	return slices.Index([]Hold{"", HoldLast, HoldHost, HoldUpdates, HoldAll}, h)
}

// SiteWide reports whether the hold applies to other hosts than that of the alarm.
func (h Hold) SiteWide() bool { return h.Rank() >= HoldUpdates.Rank() }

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
	ID     string `json:"id" yaml:"id"`         // stable name, such as disk-failing
	Area   string `json:"area" yaml:"-"`        // section of the catalog
	Title  string `json:"title" yaml:"title"`   // title of its alarms
	Entity string `json:"entity" yaml:"entity"` // type of the affected entity; host/disk is a disk of a host

	// Severity is the initial severity. It is empty if the source of each alarm sets it.
	Severity Severity `json:"severity,omitempty" yaml:"severity"`
	Worse    *Worse   `json:"worse,omitempty" yaml:"worse"` // escalation, if any
	Limit    *Limit   `json:"limit,omitempty" yaml:"limit"` // threshold, if a value is measured

	Means  string `json:"means" yaml:"means"`   // meaning of the alarm
	Effect string `json:"effect" yaml:"effect"` // impact of the fault
	// Steps to fix the fault; notifications and tables show only the first.
	Remedy []Step `json:"remedy" yaml:"remedy"`

	// Raise delay: how long the condition must last before the alarm is active.
	After Duration `json:"after,omitempty" yaml:"after"`
	// Clear delay: how long the condition must be absent before the alarm clears.
	Quiet Duration `json:"quiet" yaml:"quiet"`
	// Ends states when the alarm clears, if that is not obvious. It is a clause, such as "the disk is replaced".
	Ends string `json:"ends,omitempty" yaml:"ends"`

	// Service is the severity from which the alarm affects users. It is empty if it never does.
	Service Severity `json:"service,omitempty" yaml:"service"`
	Holds   Hold     `json:"holds,omitempty" yaml:"holds"` // effect on updates
	// Minimum severity for that effect; empty means any.
	HoldsFrom Severity `json:"holdsFrom,omitempty" yaml:"holdsFrom"`
	// Limits the hold "all" to "controllers", or to the hosts that run the named component.
	Among string `json:"among,omitempty" yaml:"among"`
	// The hold also applies to a host on which no other depends, because no release can fix the fault.
	HoldsOnlyHost bool `json:"-" yaml:"holdsOnlyHost"`

	// Causes lists the kinds that can cause this one. An alarm of such a kind suppresses it if both refer to the same
	// host, disk and so on, wherever both name one. A cause never suppresses a more severe alarm.
	Causes       []string `json:"causes,omitempty" yaml:"causes"`
	Consequences []string `json:"consequences,omitempty" yaml:"-"` // kinds that this one can cause
	// Covers makes the kind a cause of all alarms on its entity and the entity's parts.
	Covers bool `json:"covers,omitempty" yaml:"covers"`
	// Exempts the kind from covering causes, because it can be the reason for an offline host, or is user-defined.
	Independent bool `json:"independent,omitempty" yaml:"independent"`
	// Central marks a fault of a component's control plane. Only alarms of hosts that run it can be causes.
	Central bool `json:"central,omitempty" yaml:"central"`

	// the reason for which the site or host disabled the kind; empty if enabled
	Off string `json:"off,omitempty" yaml:"-"`

	// The alarm reports a past event, so only an operator clears it.
	Manual  bool `json:"manual,omitempty" yaml:"manual"`
	Planned bool `json:"planned,omitempty" yaml:"planned"` // no source raises it yet
	// No source raises it any longer. It is not listed, but stored alarms and settings may name it.
	Retired bool `json:"-" yaml:"retired"`

	// For display. These omit the implicit causes, such as an offline host causing every other alarm on that host.
	ownCauses, otherConsequences, uncovered []string
}

// Worse defines when an alarm escalates to a higher severity. Exactly one of Limit, After and When is set.
type Worse struct {
	Severity Severity `json:"severity" yaml:"severity"`     // severity after the escalation
	Limit    float64  `json:"limit,omitempty" yaml:"limit"` // second threshold of the measured value
	After    Duration `json:"after,omitempty" yaml:"after"` // time since the alarm was raised
	When     string   `json:"when,omitempty" yaml:"when"`   // a clause, such as "no other host can do its work"
}

// Limit is the threshold of the measured value at which an alarm is raised.
type Limit struct {
	Value  float64 `json:"value" yaml:"value"`             // threshold value
	Margin float64 `json:"margin,omitempty" yaml:"margin"` // hysteresis: how far the value must recover
	Below  bool    `json:"below,omitempty" yaml:"below"`   // low values are bad instead of high ones
	Unit   string  `json:"unit" yaml:"unit"`               // unit of the value, such as "% used"
}

// Step is one step of a remedy.
type Step struct {
	Do  string `json:"do" yaml:"do"`             // instruction
	Run string `json:"run,omitempty" yaml:"run"` // optional command; upper-case words are placeholders
}

// Evaluate returns the severity for a measured value. previous is the last severity, which provides hysteresis at the
// thresholds. For a kind without a Limit, it returns previous.
func (k Kind) Evaluate(value float64, previous Severity) Severity {
	if k.Limit == nil {
		return previous
	}
	if k.Worse != nil && k.Worse.Limit != 0 &&
		k.Limit.crossed(k.Worse.Limit, value, previous.AtLeast(k.Worse.Severity)) {
		return k.Worse.Severity
	}
	if k.Limit.crossed(k.Limit.Value, value, previous != "") {
		return k.Severity
	}
	return ""
}

func (l *Limit) crossed(limit, value float64, already bool) bool {
	margin := 0.0
	if already {
		margin = l.Margin
	}
	if l.Below {
		return value <= limit+margin
	}
	return value >= limit-margin
}

// AffectsService reports whether an alarm of this severity affects users.
func (k Kind) AffectsService(s Severity) bool { return k.Service != "" && s.AtLeast(k.Service) }

// HoldsAt returns the scope of updates that an alarm of this severity blocks.
func (k Kind) HoldsAt(s Severity) Hold {
	if !s.AtLeast(k.HoldsFrom) {
		return ""
	}
	return k.Holds
}

// Mandatory reports whether the kind cannot be disabled, because it can be critical or concerns security.
func (k Kind) Mandatory() bool {
	return k.Severity == Critical || k.Worse != nil && k.Worse.Severity == Critical || k.Area == security
}

const security = "Security"

// Fill returns the command with each placeholder replaced by its entry in values. Values can come from outside, so one
// that is not a single plain shell word is not substituted.
func (s Step) Fill(values map[string]string) string {
	words := strings.Fields(s.Run)
	for i, word := range words {
		if value := values[word]; isPlain(value) {
			words[i] = value
		}
	}
	return strings.Join(words, " ")
}

// Advises reports whether command is one of the kind's commands with its placeholders filled.
func (k Kind) Advises(command string) bool {
	words := strings.Fields(command)
	return slices.ContainsFunc(k.Remedy, func(s Step) bool {
		return slices.EqualFunc(strings.Fields(s.Run), words, func(own, word string) bool {
			placeholder := own == strings.ToUpper(own) && isPlain(own)
			return own == word || placeholder && isPlain(word)
		})
	})
}

// isPlain reports whether value is a single shell word without metacharacters that cannot be mistaken for a flag.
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
