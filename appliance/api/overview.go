package api

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Overview is what the alarms of a site mean together, and one page of them.
type Overview struct {
	Schema   int   `json:"schema"`   // 1
	Revision int64 `json:"revision"` // watch from here to miss nothing

	// Standing counts by severity what needs attention: alarms that nobody shelved, and that follow from no other.
	Standing map[Severity]int `json:"standing"`
	Urgent   int              `json:"urgent"`          // critical and major ones of them that nobody is on
	Service  bool             `json:"service"`         // users notice one of them
	Worst    *Alarm           `json:"worst,omitempty"` // of them
	Shelved  int              `json:"shelved"`
	Ended    int              `json:"ended"`           // within the last day
	Last     *Alarm           `json:"last,omitempty"`  // of those that ended
	Hosts    map[string]int   `json:"hosts,omitempty"` // all that stand, by the id of their host

	AcknowledgedCritical int `json:"acknowledgedCritical,omitempty"` // critical ones that Urgent leaves out

	From   int            `json:"from"`             // how many of the chosen come before the page
	Found  int            `json:"found"`            // alarms that the filter chooses
	Items  []*Alarm       `json:"items"`            // the page: the most severe first, then the newest
	Follow map[string]int `json:"follow,omitempty"` // how many alarms follow from one of the page, by its id
}

// What an overview can show on its pages.
const (
	ShowStanding = ""        // what needs attention
	ShowShelved  = "shelved" // what somebody put aside
	ShowEnded    = "ended"
	ShowAll      = "all" // whatever stands
)

// Oversee makes the overview of all alarms of a site, with at most limit of those that are to be shown, after the
// first from.
func Oversee(alarms []*Alarm, show string, filter Filter, from, limit int, now time.Time) *Overview {
	out := &Overview{Schema: 1, Standing: map[Severity]int{}, Hosts: map[string]int{}, Items: []*Alarm{},
		Follow: map[string]int{}}
	var found []*Alarm
	for _, a := range alarms {
		if group := out.count(a, now); group == show || show == ShowAll && a.State == Standing {
			if filter.MatchesAlarm(a) {
				found = append(found, a)
			}
		}
	}
	slices.SortFunc(found, urgency)
	out.Found = len(found)
	out.From, out.Items = Leaf(found, from, limit)
	shown := map[string]bool{}
	for _, a := range out.Items {
		shown[a.ID] = true
	}
	for _, a := range alarms {
		if shown[a.Cause] {
			out.Follow[a.Cause]++
		}
	}
	return out
}

// Leaf returns the page of a list that begins with the item from, or the last page if the list has become shorter.
func Leaf[T any](items []T, from, limit int) (begin int, page []T) {
	if from >= len(items) && limit > 0 {
		from = (len(items) - 1) / limit * limit
	}
	from = max(0, min(from, len(items)))
	return from, append([]T{}, items[from:min(from+limit, len(items))]...)
}

// urgency sorts the most severe alarms first, then the newest.
func urgency(a, b *Alarm) int {
	if a.Severity != b.Severity {
		return cmp.Or(cmp.Compare(b.Severity.Rank(), a.Severity.Rank()), cmp.Compare(a.Severity, b.Severity))
	}
	if order := b.Raised.Compare(a.Raised); order != 0 {
		return order
	}
	return strings.Compare(a.ID, b.ID)
}

// count adds an alarm, and returns where it is shown; "-" if only among all.
func (o *Overview) count(a *Alarm, now time.Time) string {
	switch {
	case a.State == Ended:
		o.Ended++
		if o.Last == nil || a.Cleared.After(o.Last.Cleared) {
			o.Last = a
		}
		return ShowEnded
	case a.State != Standing:
		return "-"
	}
	if id, of := strings.CutPrefix(a.Root(), "host/"); of {
		o.Hosts[id]++
	}
	switch {
	case a.Cause != "":
		o.Service = o.Service || a.Service && !strings.HasPrefix(a.Entity, "host/") // its cause may not say so
		return "-"
	case a.Shelved != nil && now.Before(a.Shelved.Until):
		o.Shelved++
		return ShowShelved
	}
	o.Standing[a.Severity]++
	o.Service = o.Service || a.Service
	if a.Acknowledged == nil && a.Severity.Rank() >= Major.Rank() {
		o.Urgent++
	} else if a.Severity == Critical {
		o.AcknowledgedCritical++
	}
	if o.Worst == nil || urgency(a, o.Worst) < 0 {
		o.Worst = a
	}
	return ShowStanding
}
