package alarm

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/database"
)

// mark is an acknowledgment or shelving at the hub. It does not affect the site's own receivers.
type mark struct {
	Raised       time.Time       `json:"raised"` // start of the occurrence that was acknowledged
	Acknowledged *api.Annotation `json:"acknowledged,omitempty"`
	Shelved      *api.Annotation `json:"shelved,omitempty"`
}

func (m mark) isShelved(now time.Time) bool { return m.Shelved != nil && now.Before(m.Shelved.Until) }

// List has the hub's own alarms, and the acknowledgments and shelvings of all alarms.
type List struct {
	db  *database.DB
	now func() time.Time

	mu    sync.Mutex // guards the fields below
	own   []Alarm
	marks map[string]mark // by the ID of the alarm
}

// NewList returns an empty list.
func NewList(db *database.DB, now func() time.Time) *List {
	return &List{db: db, now: now, marks: map[string]mark{}}
}

// Load reads a row of [database.Marks].
func (l *List) Load(row database.Row) error {
	var m mark
	if err := json.Unmarshal(row.Body, &m); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.marks[row.ID] = m
	return nil
}

// SetOwn replaces the hub's own alarms.
func (l *List) SetOwn(alarms []Alarm) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.own = alarms
}

// Own returns the hub's own alarms. They must not be modified.
func (l *List) Own() []Alarm {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.own
}

// Unshelved deletes the shelved alarms from a slice, and returns the rest.
func (l *List) Unshelved(alarms []*Alarm) []*Alarm {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	return slices.DeleteFunc(alarms, func(a *Alarm) bool { return l.marks[string(a.id[:])].isShelved(now) })
}

// Show returns an alarm with its site, acknowledgment and shelving.
func (l *List) Show(a *Alarm) api.FleetAlarm {
	out := *a.FleetAlarm
	if a.Site != nil {
		out.Site = a.Site.Name
		out.Group = a.Site.Group
	} else if len(a.Groups) == 1 {
		out.Group = a.Groups[0]
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.marks[a.ID]
	if m.Raised.Equal(a.Raised) {
		out.Acknowledged = m.Acknowledged
	}
	if m.isShelved(l.now()) {
		out.Shelved = m.Shelved
	}
	return out
}

// Acknowledge acknowledges the present occurrence of an alarm, and stores an audit record with it.
func (l *List) Acknowledge(ctx context.Context, a *Alarm, note api.Annotation, audit database.Change) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	note.Until = time.Time{}
	m := l.marks[a.ID]
	m.Raised = a.Raised
	m.Acknowledged = &note
	return l.save(ctx, a.ID, m, audit)
}

// Shelve hides an alarm until note.Until, and stores an audit record with it.
func (l *List) Shelve(ctx context.Context, a *Alarm, note api.Annotation, audit database.Change) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	m := l.marks[a.ID]
	m.Shelved = &note
	return l.save(ctx, a.ID, m, audit)
}

func (l *List) save(ctx context.Context, id string, m mark, audit database.Change) error {
	if err := l.db.Write(ctx, database.Change{Table: database.Marks, ID: id, Value: m}, audit); err != nil {
		return err
	}
	l.marks[id] = m
	return nil
}

// Trim deletes the marks of alarms that are no longer active, once their shelving has ended.
func (l *List) Trim(ctx context.Context, active []*Alarm) error {
	isActive := map[string]bool{}
	for _, a := range active {
		isActive[a.ID] = true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	var changes []database.Change
	for id, m := range l.marks {
		if !isActive[id] && !m.isShelved(now) {
			delete(l.marks, id)
			changes = append(changes, database.Change{Table: database.Marks, ID: id})
		}
	}
	return l.db.Write(ctx, changes...)
}
