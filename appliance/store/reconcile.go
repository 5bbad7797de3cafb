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

// These limits bound the space that alarms use, whatever their source. Together with the event log, that is at most a
// quarter of the store.
const (
	maxAlarms          = 20_000 // per site
	maxAlarmsPerRoot   = 400    // per source
	maxCriticalPerRoot = 1500   // per source; they are reconciled in one transaction

	maxTextBytes   = 500 // bytes
	maxEntityBytes = 250
	maxNextBytes   = 250
	maxTitleBytes  = 100
	maxKindBytes   = 60
)

// alarmLimit returns the number of alarms on the site up to which a new alarm of this severity is stored. The least
// severe alarms are the first to be left out.
func alarmLimit(s api.Severity) int {
	switch s {
	case api.Warning:
		return maxAlarms / 2
	case api.Minor:
		return maxAlarms * 5 / 8
	case api.Major:
		return maxAlarms * 3 / 4
	}
	return maxAlarms
}

const staleNumbers = 10 * time.Minute // time after which changed numbers in an alarm's text are written

// raise returns the alarm for a condition that source owns or takes over. A takeover happens if known is nil, if it is
// cleared, or if its owner no longer reports it. raise returns known if nothing changed.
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
	if known.State == api.Cleared && !known.QuietSince.IsZero() && began.Before(known.Cleared) {
		return known // an operator cleared it, and this is still the same occurrence
	}
	if known.State != api.Cleared && known.AgedSeverity.Rank() > c.Severity.Rank() {
		c.Severity = known.AgedSeverity
	}
	next := *known
	changed := false
	if known.Source != source {
		next.Source = source
		next.OtherSources = others(known.OtherSources, source)
		changed = true
	}
	switch {
	case known.State == api.Cleared: // a new occurrence; the count and the shelving are preserved
		next.State = api.Pending
		next.Raised = began
		next.QuietSince = time.Time{}
		next.Acknowledged = nil
		changed = true
		next.AgedSeverity = ""
	case !known.QuietSince.IsZero():
		// The condition returned before the alarm was cleared.
		next.QuietSince = time.Time{}
		changed = true
	}
	next.Acknowledged, next.Shelved = api.RemainingMarks(next.Acknowledged, next.Shelved, known.Severity, c.Severity)
	if c != known.Condition && (!isPresent(known) || differs(known, c, now)) { // a recurrence gets fresh numbers
		next.Condition = c
		next.Changed = now
		changed = true
	}
	if !changed {
		return known
	}
	return &next
}

// isPresent reports whether the alarm's source currently reports the condition.
func isPresent(a *api.Alarm) bool { return a.State != api.Cleared && a.QuietSince.IsZero() }

// reportedBy reports whether source is one of the sources of an alarm.
func reportedBy(a *api.Alarm, source string) bool {
	return a.Source == source || slices.Contains(a.OtherSources, source)
}

func others(sources []string, source string) []string {
	return slices.DeleteFunc(slices.Clone(sources), func(s string) bool { return s == source })
}

// addSource records that source also reports an alarm that another source owns.
func addSource(known *api.Alarm, source string) *api.Alarm {
	if reportedBy(known, source) {
		return known
	}
	next := *known
	next.OtherSources = append(slices.Clone(known.OtherSources), source)
	return &next
}

// removeSource records that source no longer reports an alarm that another source owns.
func removeSource(known *api.Alarm, source string) *api.Alarm {
	next := *known
	next.OtherSources = others(known.OtherSources, source)
	return &next
}

// withdraw returns the alarm after its owner has stopped reporting it. The next online source, if any, becomes the
// owner.
func withdraw(known *api.Alarm, source string, offline func(string) bool, now time.Time) *api.Alarm {
	left := others(known.OtherSources, source)
	for i, next := range left {
		if !offline(next) {
			passed := *known
			passed.Source = next
			passed.OtherSources = left[i+1:]
			return &passed
		}
	}
	next := lapse(known, now)
	if next != nil && next != known {
		next.OtherSources = nil
	}
	return next
}

// lapse returns the alarm after its last source has stopped reporting it, or nil if it is to be deleted. It returns
// known if nothing changed.
func lapse(known *api.Alarm, now time.Time) *api.Alarm {
	next := *known
	switch {
	case known.State == api.Pending && known.Cleared.IsZero():
		return nil
	case known.State == api.Pending: // it was active in an earlier occurrence
		next.State = api.Cleared
		next.Raised = known.Cleared
	case known.State == api.Active && known.QuietSince.IsZero():
		next.QuietSince = now
	default:
		return known
	}
	return &next
}

// differs reports whether a condition has changed enough to be written. A change of numbers alone is ignored for a
// while, or a busy CPU would cause a write every few seconds. Custom alarms from programs are compared exactly.
func differs(known *api.Alarm, c api.Condition, now time.Time) bool {
	if c == known.Condition {
		return false
	}
	old := now.Sub(known.Changed) >= staleNumbers || now.Before(known.Changed)
	reported := c
	had := known.Condition
	if c.Kind != "custom" {
		reported.Text = withoutNumbers(c.Text)
		had.Text = withoutNumbers(known.Text)
	}
	return old || reported != had
}

// withoutNumbers replaces each word that starts with a digit by a placeholder.
func withoutNumbers(text string) string {
	words := strings.Fields(text)
	for i, word := range words {
		if first := strings.TrimLeft(word, "(-"); first != "" && first[0] >= '0' && first[0] <= '9' {
			words[i] = "#"
		}
	}
	return strings.Join(words, " ")
}

// sanitize makes a condition fit for storage: its entity is root or below it, its severity is valid, and its texts are
// printable and of limited length.
func sanitize(c api.Condition, root string) api.Condition {
	if c.Severity.Rank() == 0 {
		c.Severity = api.Major
	}
	c.Kind = api.Sanitize(c.Kind, maxKindBytes)
	c.Entity = api.Sanitize(c.Entity, maxEntityBytes)
	c.Text = api.Sanitize(c.Text, maxTextBytes)
	c.Next = api.Sanitize(c.Next, maxNextBytes)
	c.CustomTitle = api.Sanitize(c.CustomTitle, maxTitleBytes)
	c.CustomRemedy = api.Sanitize(c.CustomRemedy, maxTextBytes)
	if c.Root() != root {
		c.Entity = root
	}
	return c
}

// mergedKind is the kind of the alarm that counts those above a limit.
const mergedKind = "alarms-merged"

// merge enforces the alarm limits. It keeps the most severe conditions, preferring existing alarms, and adds one
// condition that counts the rest. Critical conditions are all kept, as far as they fit into one transaction. site is
// the current number of alarms on the site.
func merge(
	reported map[string]api.Condition, known map[string]*api.Alarm, root string, site int,
) map[string]api.Condition {
	ids := slices.Collect(maps.Keys(reported))
	isNew := func(id string) int {
		if known[id] == nil {
			return 1
		}
		return 0
	}
	slices.SortFunc(ids, func(a, b string) int {
		return cmp.Or(
			cmp.Compare(reported[b].Severity.Rank(), reported[a].Severity.Rank()), cmp.Compare(isNew(a), isNew(b)),
			strings.Compare(a, b),
		)
	})
	kept := make(map[string]api.Condition, len(ids))
	var merged []string
	for _, id := range ids {
		c := reported[id]
		limit := maxAlarmsPerRoot - 1 // leaves space for the summary
		if c.Severity == api.Critical {
			limit = maxCriticalPerRoot
		}
		if len(kept) >= limit && len(ids) > limit+1 || isNew(id) > 0 && site >= alarmLimit(c.Severity) {
			merged = append(merged, id)
			continue
		}
		kept[id] = c
		site += isNew(id)
	}
	if len(merged) > 0 {
		rest := api.Condition{
			Kind: mergedKind, Entity: root, Severity: reported[merged[0]].Severity,
			Text: fmt.Sprintf("there are %d more alarms than can be shown", len(merged)),
		}
		kept[alarmID(rest)] = rest
	}
	return kept
}
