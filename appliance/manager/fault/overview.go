package fault

import (
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Outline is a site's alarms in the form from which an overview is made. They have only the fields needed to count and
// sort them, because copying them all would take longer than rendering the page.
type Outline struct {
	Alarms []*api.Alarm // shared; they must not be modified
	all    *snapshot
}

// ReadOutline returns the outline of all stored alarms.
func ReadOutline(tx *store.Tx) *Outline {
	all := read(tx)
	alarms := make([]*api.Alarm, 0, len(all.alarms))
	for _, d := range all.ranges {
		if !d.outdated && !all.causes.mayExplain(d) {
			alarms = append(alarms, d.alarms...)
			continue
		}
		for _, a := range d.alarms {
			if isOutdated(a) || all.causeOf(a) != "" {
				a = all.show(a)
			}
			alarms = append(alarms, a)
		}
	}
	return &Outline{alarms, all}
}

// Summarize is [api.Summarize] with the names and texts of the alarms that the overview shows.
func (o *Outline) Summarize(show string, filter api.Filter, from, limit int, now time.Time) *api.Overview {
	var shown api.Alarm // one copy serves all
	matches := func(a *api.Alarm) bool {
		if filter.Empty() {
			return true
		}
		shown = *a
		o.all.complete(&shown)
		return filter.MatchesAlarm(&shown)
	}
	out := api.Summarize(o.Alarms, show, matches, from, limit, now)
	for i, a := range out.Items {
		out.Items[i] = o.all.show(a)
	}
	if out.Worst != nil {
		out.Worst = o.all.show(out.Worst)
	}
	if out.Last != nil {
		out.Last = o.all.show(out.Last)
	}
	return out
}

// Reasons returns, by host ID, the text of each host's most severe alarm, if it is major or critical. It ignores
// alarms that are shelved or whose condition is gone.
func Reasons(tx *store.Tx) map[string]string {
	reasons := map[string]string{}
	for _, d := range digests(tx) {
		for id, a := range d.reasons {
			if h := store.Hosts().Peek(tx, id); h != nil {
				reasons[id] = a.Label() + ": " + strings.TrimPrefix(a.Text, h.Name+": ")
			}
		}
	}
	return reasons
}
