package fault

import (
	"context"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Retention of the event log. The newest minEvents are always kept, and never more than maxEvents. In between, an
// event is dropped once it is older than eventRetention and has been delivered to all receivers.
const (
	minEvents      = 20_000
	maxEvents      = 50_000
	eventRetention = 90 * 24 * time.Hour

	trimInterval = time.Hour
	trimAfter    = 1000 // events
)

// Events returns the table of the event log. Its IDs sort by time.
func Events() store.Table[api.Entry] { return store.TableOf[api.Entry]("event") }

// logChange appends an alarm change to the event log. mark is the operator's mark, or nil.
func logChange(tx *store.Tx, a *api.Alarm, change string, mark *api.Annotation) {
	e := api.Entry{
		Schema: 1, ID: tx.NextID(), Time: tx.Now(), Change: change, Alarm: a.ID, Condition: a.Condition, Title: a.Title,
		Raised: a.Raised,
	}
	// Stored in the alarm only.
	e.CustomTitle = ""
	e.CustomRemedy = ""
	if mark != nil {
		e.By = mark.By
		e.Note = mark.Note
	}
	Events().PutAs(tx, e.ID, &e)
}

// trim drops expired events every trimInterval, or after trimAfter new events.
func (m *Manager) trim(ctx context.Context, monotonic time.Time) error {
	if !m.trimmed.IsZero() && monotonic.Sub(m.trimmed) < trimInterval && m.untrimmed.Load() < trimAfter {
		return nil
	}
	m.trimmed = monotonic
	m.untrimmed.Store(0)
	var old []string
	delivered := lastID
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		if m.config.Delivered != nil {
			delivered = m.config.Delivered(tx)
		}
		old = expired(Events().IDs(tx), delivered, tx.Now(), minEvents, maxEvents)
		return nil
	})
	if err != nil {
		return err
	}
	return m.drop(ctx, old, delivered)
}

const lastID = "~" // sorts after all IDs

// drop deletes events. Those after delivered are summarized in a [Merged] record.
func (m *Manager) drop(ctx context.Context, ids []string, delivered string) error {
	return m.config.Store.Each(ctx, ids, func(tx *store.Tx, id string) error {
		if id > delivered {
			count := merged().Get(tx, "receivers")
			if count == nil || count.Last <= delivered {
				count = &Merged{Schema: 1}
			}
			count.add(id, Events().Get(tx, id))
			merged().PutAs(tx, "receivers", count)
		}
		Events().Delete(tx, id)
		return nil
	})
}

// Merged summarizes cleared alarms whose events were dropped before every receiver had been notified.
type Merged struct {
	Schema int          `json:"schema"` // 1
	Last   string       `json:"last"`   // ID of the last dropped event
	Alarms int          `json:"alarms"`
	Worst  api.Severity `json:"worst,omitempty"`
	Since  time.Time    `json:"since,omitzero"`
	Until  time.Time    `json:"until,omitzero"`
}

func merged() store.Table[Merged] { return store.TableOf[Merged]("merged") }

// MergedAfter returns the summary of what a receiver missed after the given event, or nil if it missed nothing.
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
	m.Alarms++
	if m.Alarms == 1 {
		m.Since = e.Raised
	}
	m.Until = e.Time
	if e.Severity.Rank() > m.Worst.Rank() {
		m.Worst = e.Severity
	}
}

// expired returns the IDs of the events to drop. ids is sorted, and each ID starts with the time in nanoseconds.
// delivered is the last event that all receivers have received.
func expired(ids []string, delivered string, now time.Time, minCount, maxCount int) []string {
	drop := max(0, len(ids)-maxCount)
	for drop < len(ids)-minCount && ids[drop] <= delivered {
		moment, err := strconv.ParseInt(ids[drop][:min(16, len(ids[drop]))], 16, 64)
		if err == nil && now.Sub(time.Unix(0, moment)) < eventRetention {
			break
		}
		drop++
	}
	return ids[:drop]
}
