// Package alarm has the alarms of a fleet at its hub: their acknowledgments and shelvings in a [List], and their
// receivers in a [Notifier]. Sites report most alarms, and the hub derives its own from its records.
//
// The hub selects the alarms that a caller may see. An [Alarm] never changes once it is shared, so such a selection
// can be filtered, sorted and sent without the hub's lock. List and Notifier each have their own, and the order of
// locks is hub, Notifier, List.
//
// Promises: a person's change is stored with its audit record before it takes effect; a slow receiver does not delay
// the others.
package alarm

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"time"
	"unique"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
)

const idLength = 20

// Site identifies the site that an alarm is about.
type Site struct{ ID, Name, Group string }

// Alarm refers to an alarm in a report, or to one of the hub.
type Alarm struct {
	*api.FleetAlarm
	Site   *Site    // nil if it is about several sites or a campaign
	Groups []string // groups that an alarm without a site is about; empty: all
	Own    bool     // the hub has raised it

	// These are compact copies from FleetAlarm. Reports are spread over the heap, so reading those of 10,000 sites
	// would miss the CPU's cache for every field.
	id     [idLength]byte
	class  unique.Handle[class]
	raised int64 // microseconds
}

// class is what [Count] counts alarms by.
type class struct {
	kind, title string
	severity    api.Severity
}

// ID derives an ID that no other site can produce.
func ID(scope, kind, id string) string {
	sum := sha256.Sum256([]byte(scope + "\x00" + kind + "\x00" + id))
	return hex.EncodeToString(sum[:idLength/2])
}

// New returns an alarm of the hub. scope distinguishes it from others of its kind.
func New(kind, scope string, raised time.Time, text string) Alarm {
	k, _ := catalogue.Get(kind)
	a := wrap(&api.FleetAlarm{
		ID: ID(scope, kind, ""), Kind: kind, Severity: api.Severity(k.Severity), Title: k.Title, Text: text,
		Remedy: k.Remedy[0].Do, Raised: raised.UTC(),
	})
	a.Own = true
	return a
}

// Reported returns the alarms in the report of a site.
func Reported(site *Site, reported []api.FleetAlarm) []Alarm {
	out := make([]Alarm, len(reported))
	for i := range reported {
		out[i] = wrap(&reported[i])
		out[i].Site = site
	}
	return out
}

func wrap(a *api.FleetAlarm) Alarm {
	out := Alarm{FleetAlarm: a, class: unique.Make(class{a.Kind, a.Title, a.Severity}), raised: a.Raised.UnixMicro()}
	copy(out.id[:], a.ID)
	return out
}

// OfKind deletes the alarms of all other kinds from a slice, and returns the rest.
func OfKind(alarms []*Alarm, kind string) []*Alarm {
	return slices.DeleteFunc(alarms, func(a *Alarm) bool { return a.class.Value().kind != kind })
}

// SortByUrgency sorts the most severe alarms first, then the newest.
func SortByUrgency(alarms []*Alarm) {
	type urgency struct { // sort keys that are contiguous in memory
		rank   int
		raised int64
		alarm  *Alarm
	}
	keys := make([]urgency, len(alarms))
	for i, a := range alarms {
		keys[i] = urgency{a.class.Value().severity.Rank(), a.raised, a}
	}
	slices.SortFunc(keys, func(a, b urgency) int {
		if order := cmp.Or(b.rank-a.rank, cmp.Compare(b.raised, a.raised)); order != 0 {
			return order
		}
		return strings.Compare(a.alarm.ID, b.alarm.ID)
	})
	for i, key := range keys {
		alarms[i] = key.alarm
	}
}

// Count counts alarms by kind, with the most severe and frequent kinds first, and by severity.
func Count(alarms []*Alarm) ([]api.AlarmCount, map[api.Severity]int) {
	classes := map[unique.Handle[class]]int{}
	for _, a := range alarms {
		classes[a.class]++
	}
	kinds := map[string]*api.AlarmCount{}
	severities := map[api.Severity]int{}
	titled := map[string]int{} // a kind has the title of its largest class
	for handle, n := range classes {
		c := handle.Value()
		k := cmp.Or(kinds[c.kind], &api.AlarmCount{Kind: c.kind})
		if cmp.Or(n-titled[c.kind], strings.Compare(k.Title, c.title)) > 0 {
			k.Title = c.title
			titled[c.kind] = n
		}
		k.Count += n
		if c.severity.Rank() > k.Severity.Rank() {
			k.Severity = c.severity
		}
		kinds[c.kind] = k
		severities[c.severity] += n
	}
	out := []api.AlarmCount{}
	for _, k := range kinds {
		out = append(out, *k)
	}
	slices.SortFunc(out, func(a, b api.AlarmCount) int {
		return cmp.Or(b.Severity.Rank()-a.Severity.Rank(), b.Count-a.Count, strings.Compare(a.Kind, b.Kind))
	})
	return out, severities
}
