package api

import (
	"slices"
	"strings"
	"time"
)

// Overview is a summary of a site's alarms, with one page of them.
type Overview struct {
	Schema   int   `json:"schema"`   // format version, always 1
	Revision int64 `json:"revision"` // store revision; start a watch from it

	// Number of alarms that need attention, by severity: active, not shelved, and not caused by another.
	Active map[Severity]int `json:"standing"`
	// Number of those that are critical or major, and not acknowledged.
	Urgent  int            `json:"urgent"`
	Service bool           `json:"service"`         // one of those affects users
	Worst   *Alarm         `json:"worst,omitempty"` // most severe of those
	Shelved int            `json:"shelved"`         // number of shelved alarms
	Cleared int            `json:"ended"`           // number of alarms cleared within the last day
	Last    *Alarm         `json:"last,omitempty"`  // most recently cleared alarm
	Hosts   map[string]int `json:"hosts,omitempty"` // number of active alarms by host ID

	// Number of acknowledged critical alarms, which urgent excludes.
	AcknowledgedCritical int `json:"acknowledgedCritical,omitempty"`

	From   int            `json:"from"`             // index of the page's first alarm among the matches
	Found  int            `json:"found"`            // number of alarms that match the filter
	Items  []*Alarm       `json:"items"`            // the page: most severe first, then newest first
	Follow map[string]int `json:"follow,omitempty"` // number of consequences of each alarm on the page, by its ID
}

// Groups of alarms that an overview can list.
const (
	ShowActive  = "" // the active alarms that need attention
	ShowShelved = "shelved"
	ShowCleared = "ended"
	ShowAll     = "all" // all active alarms
)

// Summarize returns the overview of all alarms of a site. Its page has at most limit alarms of the group show for
// which matches is true, starting at index from.
func Summarize(alarms []*Alarm, show string, matches func(*Alarm) bool, from, limit int, now time.Time) *Overview {
	out := &Overview{Schema: 1, Active: map[Severity]int{}, Hosts: map[string]int{}, Items: []*Alarm{},
		Follow: map[string]int{}}
	tally := &AlarmTally{Active: out.Active}
	found := make([]*Alarm, 0, len(alarms))
	consequences := map[string]int{}
	for _, a := range alarms {
		if a.Cause != "" {
			consequences[a.Cause]++
		}
		if group := out.count(a, tally, now); group == show || show == ShowAll && a.State == Active {
			if matches(a) {
				found = append(found, a)
			}
		}
	}
	out.Shelved = tally.Shelved
	out.Urgent = tally.Urgent
	out.AcknowledgedCritical = tally.AcknowledgedCritical
	out.Found = len(found)
	out.From, out.Items = Paginate(found, from, limit)
	out.Items = append(out.Items[:0], mostUrgent(found, out.From+len(out.Items))[out.From:]...)
	for _, a := range out.Items {
		if n := consequences[a.ID]; n > 0 {
			out.Follow[a.ID] = n
		}
	}
	return out
}

// mostUrgent returns the first n alarms in the order of urgency, without sorting the others.
func mostUrgent(alarms []*Alarm, n int) (best []*Alarm) {
	var bound *Alarm // at least n alarms precede it
	for _, a := range alarms {
		if bound != nil && compareUrgency(a, bound) > 0 {
			continue
		}
		best = append(best, a)
		if len(best) > 2*n {
			slices.SortFunc(best, compareUrgency)
			bound = best[n]
			best = best[:n]
		}
	}
	slices.SortFunc(best, compareUrgency)
	return best[:n]
}

// Paginate returns the page of a list that starts at index from, or the last page if the list has become shorter.
func Paginate[T any](items []T, from, limit int) (begin int, page []T) {
	if from >= len(items) && limit > 0 {
		from = (len(items) - 1) / limit * limit
	}
	from = max(0, min(from, len(items)))
	return from, append([]T{}, items[from:min(from+limit, len(items))]...)
}

// compareUrgency sorts the most severe alarms first, then the newest.
func compareUrgency(a, b *Alarm) int {
	first := Urgency{a.Severity.Rank(), a.Raised.UnixMicro()}
	if order := first.Compare(Urgency{b.Severity.Rank(), b.Raised.UnixMicro()}); order != 0 {
		return order
	}
	return strings.Compare(a.ID, b.ID)
}

// count adds an alarm to the totals and returns its group, or "-" if it has none but ShowAll.
func (o *Overview) count(a *Alarm, tally *AlarmTally, now time.Time) string {
	switch {
	case a.State == Cleared:
		o.Cleared++
		if o.Last == nil || a.Cleared.After(o.Last.Cleared) {
			o.Last = a
		}
		return ShowCleared
	case a.State != Active:
		return "-"
	}
	if id, onHost := strings.CutPrefix(a.Root(), "host/"); onHost {
		o.Hosts[id]++
	}
	if a.Cause != "" {
		// its cause may not be marked as service-affecting
		o.Service = o.Service || a.Service && !strings.HasPrefix(a.Entity, "host/")
		return "-"
	}
	shelved := a.Shelved.Hides(now)
	tally.Add(1, a.Severity, a.Acknowledged != nil, shelved)
	if shelved {
		return ShowShelved
	}
	o.Service = o.Service || a.Service
	if o.Worst == nil || compareUrgency(a, o.Worst) < 0 {
		o.Worst = a
	}
	return ShowActive
}
