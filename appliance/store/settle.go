package store

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// These bound what alarms take of the store, whoever raises them. With the event log that is a quarter of it at most.
const (
	mostAlarms         = 20_000 // on the site
	mostAlarmsPerRoot  = 400    // of one source
	mostCriticalOnRoot = 1500   // of one source; they are settled in one transaction

	longestText   = 500 // bytes
	longestEntity = 250
	longestNext   = 250
	longestTitle  = 100
	longestKind   = 60
)

// room returns how many alarms the site may have for another one to be kept beside them. The least important are the
// first for which there is none.
func room(s api.Severity) int {
	switch s {
	case api.Warning:
		return mostAlarms / 2
	case api.Minor:
		return mostAlarms * 5 / 8
	case api.Major:
		return mostAlarms * 3 / 4
	}
	return mostAlarms
}

const staleNumbers = 10 * time.Minute // in the text of an alarm

// raise returns an alarm that its source says again, or that is new to source: known is nil, has ended, or its own
// source says nothing any more. It returns known if nothing changed.
func raise(known *api.Alarm, c api.Condition, source string, now time.Time) *api.Alarm {
	began := now
	if !c.Since.IsZero() && c.Since.Before(now) {
		began = c.Since.UTC()
	}
	c.Since = time.Time{}
	fresh := api.Alarm{Schema: 1, Condition: c, Source: source, State: api.Pending, Raised: began, Changed: now}
	if known == nil {
		return &fresh
	}
	if known.State == api.Ended && !known.Quiet.IsZero() && began.Before(known.Cleared) {
		return known // a person ended it, and this is still the same event
	}
	if known.State != api.Ended && known.Aged.Rank() > c.Severity.Rank() {
		c.Severity = known.Aged
	}
	next, changed := *known, false
	if known.Source != source {
		next.Source, next.Also, changed = source, others(known.Also, source), true
	}
	switch {
	case known.State == api.Ended: // a new spell; what was counted and shelved stays
		next.State, next.Raised, next.Quiet, next.Acknowledged, changed = api.Pending, began, time.Time{}, nil, true
		next.Aged = ""
	case !known.Quiet.IsZero():
		next.Quiet, changed = time.Time{}, true // it returned before it was over
	}
	if c.Severity.Rank() > known.Severity.Rank() {
		next.Acknowledged = nil
		if c.Severity == api.Critical {
			next.Shelved = nil
		}
	}
	if c != known.Condition && (!isThere(known) || differs(known, c, now)) { // a fault that returns has its own numbers
		next.Condition, next.Changed, changed = c, now, true
	}
	if !changed {
		return known
	}
	return &next
}

// isThere reports whether the source of an alarm finds it now.
func isThere(a *api.Alarm) bool { return a.State != api.Ended && a.Quiet.IsZero() }

// says reports whether source is among those that say an alarm.
func says(a *api.Alarm, source string) bool {
	return a.Source == source || slices.Contains(a.Also, source)
}

func others(sources []string, source string) []string {
	return slices.DeleteFunc(slices.Clone(sources), func(s string) bool { return s == source })
}

// with notes that source says an alarm of another one, too.
func with(known *api.Alarm, source string) *api.Alarm {
	if says(known, source) {
		return known
	}
	next := *known
	next.Also = append(slices.Clone(known.Also), source)
	return &next
}

// without notes that source says an alarm of another one no more.
func without(known *api.Alarm, source string) *api.Alarm {
	next := *known
	next.Also = others(known.Also, source)
	return &next
}

// leave returns an alarm that its source does not say any more. Who else says it has it now.
func leave(known *api.Alarm, source string, silent func(string) bool, now time.Time) *api.Alarm {
	left := others(known.Also, source)
	for i, next := range left {
		if !silent(next) {
			passed := *known
			passed.Source, passed.Also = next, left[i+1:]
			return &passed
		}
	}
	next := lapse(known, now)
	if next != nil && next != known {
		next.Also = nil
	}
	return next
}

// lapse returns an alarm that its source does not say any more, and nil for one that leaves no trace. It returns known
// if nothing changed.
func lapse(known *api.Alarm, now time.Time) *api.Alarm {
	next := *known
	switch {
	case known.State == api.Pending && known.Cleared.IsZero():
		return nil
	case known.State == api.Pending: // it stood before, in another spell
		next.State, next.Raised = api.Ended, known.Cleared
	case known.State == api.Standing && known.Quiet.IsZero():
		next.Quiet = now
	default:
		return known
	}
	return &next
}

// differs reports whether a condition is news to those who read the alarm. Other numbers alone are none for a while, or
// a busy processor would write to the store every few seconds. What a program says counts as it is.
func differs(known *api.Alarm, c api.Condition, now time.Time) bool {
	if c == known.Condition {
		return false
	}
	old := now.Sub(known.Changed) >= staleNumbers || now.Before(known.Changed)
	said, had := c, known.Condition
	if c.Kind != "custom" {
		said.Text, had.Text = withoutNumbers(c.Text), withoutNumbers(known.Text)
	}
	return old || said != had
}

// withoutNumbers returns a text with one sign in place of each word that begins with a digit.
func withoutNumbers(text string) string {
	words := strings.Fields(text)
	for i, word := range words {
		if first := strings.TrimLeft(word, "(-"); first != "" && first[0] >= '0' && first[0] <= '9' {
			words[i] = "#"
		}
	}
	return strings.Join(words, " ")
}

// correct returns a condition that can be kept: on root or below it, of a known severity, and in printable text of
// limited length.
func correct(c api.Condition, root string) api.Condition {
	if c.Severity.Rank() == 0 {
		c.Severity = api.Major
	}
	c.Kind, c.Entity = api.Legible(c.Kind, longestKind), api.Legible(c.Entity, longestEntity)
	c.Text, c.Next = api.Legible(c.Text, longestText), api.Legible(c.Next, longestNext)
	c.OwnTitle, c.OwnRemedy = api.Legible(c.OwnTitle, longestTitle), api.Legible(c.OwnRemedy, longestText)
	if c.Root() != root {
		c.Entity = root
	}
	return c
}

// merge keeps the most severe conditions, known ones first, and one that tells how many there are beside them. Critical
// ones are all kept, as far as one transaction can hold them. There are so many alarms on the site.
func merge(said map[string]api.Condition, known map[string]*api.Alarm, root string, site int) map[string]api.Condition {
	ids := slices.Collect(maps.Keys(said))
	isNew := func(id string) int {
		if known[id] == nil {
			return 1
		}
		return 0
	}
	slices.SortFunc(ids, func(a, b string) int {
		return cmp.Or(
			cmp.Compare(said[b].Severity.Rank(), said[a].Severity.Rank()), cmp.Compare(isNew(a), isNew(b)),
			strings.Compare(a, b),
		)
	})
	kept := make(map[string]api.Condition, len(ids))
	var merged []string
	for _, id := range ids {
		c := said[id]
		most := mostAlarmsPerRoot - 1 // and one about the others
		if c.Severity == api.Critical {
			most = mostCriticalOnRoot
		}
		if len(kept) >= most && len(ids) > most+1 || isNew(id) > 0 && site >= room(c.Severity) {
			merged = append(merged, id)
			continue
		}
		kept[id] = c
		site += isNew(id)
	}
	if len(merged) > 0 {
		rest := api.Condition{
			Kind: "alarms-merged", Entity: root, Severity: said[merged[0]].Severity,
			Text: fmt.Sprintf("there are %d more alarms than can be shown", len(merged)),
		}
		kept[alarmID(rest)] = rest
	}
	return kept
}
