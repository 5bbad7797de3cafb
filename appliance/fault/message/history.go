package message

import (
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/store"
)

// history is what the event log tells after the place up to which a receiver was told.
type history struct {
	ids    []string // of all events
	alarms map[string]*course
	kinds  *fault.Kinds
}

// course is what became of one alarm.
type course struct {
	event string // that raised it; empty: that was before, or it is over
	since time.Time
	worse time.Time // when it got worse; zero: it did not
	worst api.Severity
	past  []spell
}

// spell is an alarm that is over.
type spell struct {
	event string // that raised it; empty: it was raised before
	end   *api.Entry
	worst api.Severity
	stood time.Duration // as long as something was wrong; negative if the clock was set back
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
		h.alarms = map[string]*course{}
	}
	c := h.alarms[e.Alarm]
	if c == nil {
		c = &course{}
		h.alarms[e.Alarm] = c
	}
	switch e.Change {
	case "raised", "unstable":
		c.event, c.since, c.worse, c.worst = e.ID, e.Time, time.Time{}, e.Severity
	case "worse":
		c.worse, c.worst = e.Time, e.Severity
	case "cleared":
		stood := e.Time.Sub(c.since)
		if stood > 0 {
			stood = max(0, stood-time.Duration(h.kinds.Of(e.Kind, e.Entity).Quiet))
		}
		c.past = append(c.past, spell{c.event, e, c.worst, stood})
		c.event, c.since, c.worse, c.worst = "", time.Time{}, time.Time{}, ""
	}
}

// of returns what became of an alarm.
func (h *history) of(alarm string) course {
	if c := h.alarms[alarm]; c != nil {
		return *c
	}
	return course{}
}

// end returns the event that ended an alarm which was raised at a time; nil: the log does not tell.
func (c course) end(raised time.Time) *api.Entry {
	for _, s := range c.past {
		if s.end.Raised.Equal(raised) {
			return s.end
		}
	}
	return nil
}

// tail is the part of the event log that some receiver was not told of yet.
type tail struct {
	from    string // event before the first one
	entries []*api.Entry
}

// read reads what is new. Everything after from is needed from now on.
func (t *tail) read(tx *store.Tx, from string) {
	if from < t.from {
		*t = tail{from: from}
	}
	t.from, t.entries = from, t.after(from)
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
	return slices.Clone(t.entries[i:]) // so that what is before can be freed
}
