package fault

import (
	"cmp"
	"math"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault/catalogue"
)

// custom is the kind of alarms that programs and people raise, in their own words.
const custom = "custom"

const (
	remembered = 24 * time.Hour // an alarm after its end

	// An alarm that is raised so often within this time is unstable, and ends when it was quiet for as long.
	unstableSpells = 5
	unstableTime   = time.Hour
)

// Changes of an alarm that the event log tells of.
const (
	raised       = "raised"
	worse        = "worse"
	better       = "better"
	unstable     = "unstable"
	cleared      = "cleared"
	acknowledged = "acknowledged"
	shelved      = "shelved"
	unshelved    = "unshelved"
)

// advance returns what time makes of an alarm that has been as it is for age, and the change to tell of; empty: none.
// It returns the alarm itself if nothing changes, and nil when it is to be forgotten.
func advance(a *api.Alarm, kind catalogue.Kind, age time.Duration, now time.Time) (next *api.Alarm, change string) {
	copied := *a
	next = &copied
	switch {
	case a.State == api.Ended && age >= remembered:
		return nil, ""
	case a.State == api.Standing && kind.Off != "": // nobody wants to hear of it, though it may still be there
		next.State, next.Cleared, next.Quiet, next.Unstable = api.Pending, now, time.Time{}, false
		if !a.Quiet.IsZero() {
			next.State = api.Ended
		}
		return next, cleared
	case a.State == api.Pending && kind.Off == "" && age >= time.Duration(kind.After):
		next.State, next.Cleared = api.Standing, time.Time{}
		change = raised
		if count(next, now); next.Spells >= unstableSpells {
			next.Unstable, change = true, unstable
		}
	case a.State == api.Standing && !a.Quiet.IsZero() && !kind.Manual && age >= quietTime(a, kind):
		next.State, next.Cleared, next.Quiet, next.Unstable = api.Ended, a.Quiet, time.Time{}, false
		return next, cleared
	case worsens(a, kind) && age >= time.Duration(kind.Worse.After):
		next.Severity, next.Changed, change = api.Severity(kind.Worse.Severity), now, worse
		next.Aged, next.Acknowledged = next.Severity, nil
		if next.Severity == api.Critical {
			next.Shelved = nil
		}
	case a.State == api.Standing && a.Severity.Rank() > a.Logged.Rank():
		change = worse
	case a.State == api.Standing && a.Severity.Rank() < a.Logged.Rank():
		change = better
	default:
		return a, ""
	}
	next.Logged = next.Severity
	describe(next, kind)
	return next, change
}

// worsens reports whether an alarm becomes worse when it has stood for long enough.
func worsens(a *api.Alarm, kind catalogue.Kind) bool {
	return a.State == api.Standing && a.Quiet.IsZero() && kind.Worse != nil && kind.Worse.After > 0 &&
		a.Severity.Rank() < api.Severity(kind.Worse.Severity).Rank()
}

const forever = time.Duration(math.MaxInt64)

// lasts returns the age up to which advance leaves an alarm as it is.
func lasts(a *api.Alarm, kind catalogue.Kind) time.Duration {
	switch {
	case a.State == api.Ended:
		return remembered
	case kind.Off != "" && a.State == api.Pending:
		return forever
	case kind.Off != "":
		return 0
	case a.State == api.Pending:
		return time.Duration(kind.After)
	case a.Severity.Rank() != a.Logged.Rank():
		return 0
	case worsens(a, kind):
		return time.Duration(kind.Worse.After)
	case a.Quiet.IsZero() || kind.Manual:
		return forever
	}
	return quietTime(a, kind)
}

// quietTime returns how long the condition of an alarm must be gone for the alarm to end.
func quietTime(a *api.Alarm, kind catalogue.Kind) time.Duration {
	if a.Unstable {
		return max(time.Duration(kind.Quiet), unstableTime)
	}
	return time.Duration(kind.Quiet)
}

// count counts how often an alarm is raised.
func count(a *api.Alarm, now time.Time) {
	if since := now.Sub(a.Counted); since > unstableTime || since < 0 {
		a.Spells, a.Counted = 0, now
	}
	a.Spells++
}

// describe adds to an alarm what the catalogue says of its kind.
func describe(a *api.Alarm, kind catalogue.Kind) {
	severity := catalogue.Severity(a.Severity)
	a.Title, a.Service, a.Holds = kind.Title, disturbs(a, kind), string(kind.HoldsAt(severity))
	if a.Remedy = ""; len(kind.Remedy) > 0 {
		a.Remedy = kind.Remedy[0].Do
	}
	a.Title, a.Remedy = cmp.Or(a.OwnTitle, a.Title), cmp.Or(a.OwnRemedy, a.Remedy)
}

// disturbs reports whether users notice an alarm.
func disturbs(a *api.Alarm, kind catalogue.Kind) bool {
	return !a.Redundant && kind.Disturbs(catalogue.Severity(a.Severity))
}

// kindOf returns the kind of an alarm. A host may know more kinds than the controller, until that is updated.
func kindOf(id string) catalogue.Kind {
	if kind, known := catalogue.Get(id); known {
		return kind
	}
	kind, _ := catalogue.Get(custom)
	return kind
}

// entered returns when an alarm became what it is, as far as a delay depends on it.
func entered(a *api.Alarm) time.Time {
	switch {
	case a.State == api.Ended:
		return a.Cleared
	case !a.Quiet.IsZero():
		return a.Quiet
	}
	return a.Raised
}

// ages measures by a clock that does not jump how long alarms have been as they are.
type ages map[string]phase

type phase struct {
	state   api.State
	entered time.Time // as the record has it
	began   time.Time // by the clock that does not jump
}

// of returns the age of an alarm at steady, which is now by the clock that does not jump. Of an alarm that is new to
// it, the record's own time counts.
func (g ages) of(a *api.Alarm, steady, now time.Time) time.Duration {
	p, known := g[a.ID]
	if at := entered(a); !known || p.state != a.State || !p.entered.Equal(at) {
		p = phase{a.State, at, steady.Add(-max(0, now.Sub(at)))}
		g[a.ID] = p
	}
	return steady.Sub(p.began)
}

// forget drops what is not among the alarms any more.
func (g ages) forget(alarms []*api.Alarm) {
	if len(g) <= len(alarms) {
		return
	}
	known := make(map[string]bool, len(alarms))
	for _, a := range alarms {
		known[a.ID] = true
	}
	for id := range g {
		if !known[id] {
			delete(g, id)
		}
	}
}
