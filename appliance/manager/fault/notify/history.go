package notify

import (
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/store"
)

// history is the part of the event log after a receiver's cursor, indexed by alarm.
type history struct {
	ids    []string // IDs of all events
	alarms map[string]*timeline
	kinds  *fault.Kinds
}

// timeline is the history of one alarm.
type timeline struct {
	event string // ID of the event that raised it; empty if that is before the cursor, or the alarm has cleared
	since time.Time
	worse time.Time // time when it escalated; zero if it did not
	worst api.Severity
	past  []occurrence
}

// occurrence is a past occurrence of an alarm.
type occurrence struct {
	event    string // ID of the event that raised it; empty if that is before the cursor
	end      *api.Entry
	worst    api.Severity
	duration time.Duration // how long the condition was present; negative if the clock was set back
}

func read(entries []*api.Entry, kinds *fault.Kinds) (h history) {
	h.kinds = kinds
	for _, e := range entries {
		h.add(e)
	}
	return h
}

func (h *history) add(e *api.Entry) {
	h.ids = append(h.ids, e.ID)
	if e.Alarm == "" {
		return
	}
	if h.alarms == nil {
		h.alarms = map[string]*timeline{}
	}
	c := h.alarms[e.Alarm]
	if c == nil {
		c = &timeline{}
		h.alarms[e.Alarm] = c
	}
	switch e.Change {
	case "raised", "unstable":
		c.event = e.ID
		c.since = e.Time
		c.worse = time.Time{}
		c.worst = e.Severity
	case "worse":
		c.worse = e.Time
		c.worst = e.Severity
	case "cleared":
		duration := e.Time.Sub(c.since)
		if duration > 0 {
			duration = max(0, duration-time.Duration(h.kinds.Of(e.Kind, e.Entity).Quiet))
		}
		c.past = append(c.past, occurrence{c.event, e, c.worst, duration})
		c.event = ""
		c.since = time.Time{}
		c.worse = time.Time{}
		c.worst = ""
	}
}

// of returns the timeline of an alarm.
func (h *history) of(alarm string) timeline {
	if c := h.alarms[alarm]; c != nil {
		return *c
	}
	return timeline{}
}

// end returns the event that cleared the occurrence raised at the given time, or nil if the log has none.
func (c timeline) end(raised time.Time) *api.Entry {
	for _, s := range c.past {
		if s.end.Raised.Equal(raised) {
			return s.end
		}
	}
	return nil
}

// tail caches the part of the event log that at least one receiver has not processed.
type tail struct {
	from    string // ID of the event before the first entry
	entries []*api.Entry
}

// read appends new events and drops those up to from.
func (t *tail) read(tx *store.Tx, from string) {
	if from < t.from {
		*t = tail{from: from}
	}
	t.entries = t.after(from)
	t.from = from
	last := from
	if n := len(t.entries); n > 0 {
		last = t.entries[n-1].ID
	}
	fresh, _ := fault.Events().Page(tx, last, 0)
	t.entries = append(t.entries, fresh...)
}

func (t *tail) after(event string) []*api.Entry {
	i, found := slices.BinarySearchFunc(t.entries, event, func(e *api.Entry, id string) int {
		return strings.Compare(e.ID, id)
	})
	if found {
		i++
	}
	return slices.Clone(t.entries[i:]) // lets earlier entries be freed
}
