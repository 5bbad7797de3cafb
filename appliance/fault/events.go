package fault

import (
	"context"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// The event log has so many entries at least, if there were as many, and at most. Between these, those are dropped that
// are old, and that all receivers of alarms were told of.
const (
	leastEvents = 20_000
	mostEvents  = 50_000
	eventLife   = 90 * 24 * time.Hour

	trimEvery = time.Hour
	trimAfter = 1000 // events
)

// Events are the entries of the event log. Their ids sort by time.
func Events() store.Table[api.Entry] { return store.PerHost[api.Entry]("event") }

// tell adds a change of an alarm to the event log; mark is that of a person, or nil.
func tell(tx *store.Tx, a *api.Alarm, change string, mark *api.Mark) {
	e := api.Entry{
		Schema: 1, ID: tx.NextID(), Time: tx.Now(), Change: change, Alarm: a.ID, Condition: a.Condition, Title: a.Title,
		Raised: a.Raised,
	}
	e.OwnTitle, e.OwnRemedy = "", "" // the alarm has them
	if mark != nil {
		e.By, e.Note = mark.By, mark.Note
	}
	Events().PutAs(tx, e.ID, &e)
}

// trim drops old events, once in a while.
func (m *Manager) trim(ctx context.Context, steady time.Time) error {
	if !m.trimmed.IsZero() && steady.Sub(m.trimmed) < trimEvery && m.told.Load() < trimAfter {
		return nil
	}
	m.trimmed = steady
	m.told.Store(0)
	var old []string
	told := endless
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		if m.config.Told != nil {
			told = m.config.Told(tx)
		}
		old = expired(Events().IDs(tx), told, tx.Now(), leastEvents, mostEvents)
		return nil
	})
	if err != nil {
		return err
	}
	return m.drop(ctx, old, told)
}

const endless = "~" // sorts behind all ids

// drop deletes events. Of those that some receiver was not told of, it counts the alarms.
func (m *Manager) drop(ctx context.Context, ids []string, told string) error {
	return m.config.Store.Each(ctx, ids, func(tx *store.Tx, id string) error {
		if id > told {
			count := merged().Get(tx, "receivers")
			if count == nil || count.Last <= told {
				count = &Merged{Schema: 1}
			}
			count.add(id, Events().Get(tx, id))
			merged().PutAs(tx, "receivers", count)
		}
		Events().Delete(tx, id)
		return nil
	})
}

// Merged stands for alarms that were over when the log had to drop their events, though some receiver was not told of
// them yet.
type Merged struct {
	Schema int          `json:"schema"` // 1
	Last   string       `json:"last"`   // id of the last event that was dropped
	Alarms int          `json:"alarms"`
	Worst  api.Severity `json:"worst,omitempty"`
	Since  time.Time    `json:"since,omitzero"`
	Until  time.Time    `json:"until,omitzero"`
}

func merged() store.Table[Merged] { return store.PerHost[Merged]("merged") }

// MergedAfter returns what a receiver missed that was told of all up to an event; nil if that is nothing.
func MergedAfter(tx *store.Tx, event string) *Merged {
	if m := merged().Get(tx, "receivers"); m != nil && m.Last > event && m.Alarms > 0 {
		return m
	}
	return nil
}

func (m *Merged) add(id string, e *api.Entry) {
	m.Last = id
	if e == nil || e.Change != cleared {
		return
	}
	if m.Alarms++; m.Alarms == 1 {
		m.Since = e.Raised
	}
	if m.Until = e.Time; e.Severity.Rank() > m.Worst.Rank() {
		m.Worst = e.Severity
	}
}

// expired returns the ids of events to drop, of all in the order of time. An id begins with the time in nanoseconds.
// Receivers were told of all up to told.
func expired(ids []string, told string, now time.Time, least, most int) []string {
	drop := max(0, len(ids)-most)
	for drop < len(ids)-least && ids[drop] <= told {
		moment, err := strconv.ParseInt(ids[drop][:min(16, len(ids[drop]))], 16, 64)
		if err == nil && now.Sub(time.Unix(0, moment)) < eventLife {
			break
		}
		drop++
	}
	return ids[:drop]
}
