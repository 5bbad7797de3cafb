package fault

import (
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// buffer holds a controller's conditions about the store. They are kept in memory, because the store may not be
// writable while they last.
type buffer struct {
	mu    sync.Mutex                   // guards found
	found map[string]bufferedCondition // conditions by alarm ID
}

type bufferedCondition struct {
	api.Condition
	began time.Time // time on the monotonic clock
	ended time.Time // time on the monotonic clock; zero while the condition is present
}

// bufferRetention is how long a condition stays buffered after it ends, so that it can still be written once the store
// is writable again.
const bufferRetention = 5 * time.Second

// Buffer replaces this controller's conditions about the store. [Manager.Unstored] shows them at once. Site-wide
// conditions are written as soon as the store is writable, even if they have ended by then.
func (m *Manager) Buffer(conditions []api.Condition) {
	monotonic := m.config.Monotonic()
	m.buffer.mu.Lock()
	defer m.buffer.mu.Unlock()
	next := map[string]bufferedCondition{}
	for _, c := range conditions {
		k, known := m.buffer.found[c.AlarmID()]
		if !known || !k.ended.IsZero() {
			k = bufferedCondition{began: monotonic}
		}
		k.Condition = c
		next[c.AlarmID()] = k
	}
	for id, k := range m.buffer.found {
		if _, still := next[id]; still || !m.isActive(&k, monotonic) {
			continue
		}
		if k.ended.IsZero() {
			k.ended = monotonic
		}
		if monotonic.Sub(k.ended) < bufferRetention {
			next[id] = k
		}
	}
	m.buffer.found = next
}

// isActive reports whether a condition has lasted for the raise delay of its kind, including overrides.
func (m *Manager) isActive(k *bufferedCondition, monotonic time.Time) bool {
	if !k.ended.IsZero() {
		monotonic = k.ended
	}
	kind := m.kinds.Load().Of(k.Kind, k.Entity)
	return kind.Off == "" && monotonic.Sub(k.began) >= time.Duration(kind.After)
}

// Buffered is a condition from a controller's memory, with its duration.
type Buffered struct {
	api.Condition
	For time.Duration
}

// activeBuffered returns the buffered site-wide conditions that are due to be stored.
func (m *Manager) activeBuffered() (all []Buffered) {
	monotonic := m.config.Monotonic()
	m.buffer.mu.Lock()
	defer m.buffer.mu.Unlock()
	for _, k := range m.buffer.found {
		if k.Root() == "site" && m.isActive(&k, monotonic) {
			all = append(all, Buffered{k.Condition, monotonic.Sub(k.began)})
		}
	}
	return all
}

// QuorumLost is the kind of the alarm that a controller raises while it has no quorum.
const QuorumLost = "quorum-lost"

// Outage returns the quorum-lost alarm in its display form, or nil if it is not active on this controller.
func (m *Manager) Outage(now time.Time) *api.Alarm {
	monotonic := m.config.Monotonic()
	c := api.Condition{Kind: QuorumLost, Entity: "site"}
	m.buffer.mu.Lock()
	defer m.buffer.mu.Unlock()
	k, found := m.buffer.found[c.AlarmID()]
	if !found || !k.ended.IsZero() || !m.isActive(&k, monotonic) {
		return nil
	}
	began := now.Add(-monotonic.Sub(k.began)).UTC()
	a := &api.Alarm{
		Schema: 1, ID: c.AlarmID(), Condition: k.Condition, Source: fromMemory, State: api.Active, Raised: began,
		Changed: began, Name: c.Entity,
	}
	describe(a, kindOf(a.Kind))
	return a
}

// RestartsController reports whether a host is a controller that is restarting on request or for an update.
func RestartsController(h *api.Host) bool {
	off := h.Availability == api.Offline || h.Restart != nil && h.Restart.Off
	return h.Personality.RunsControlPlane() && isRestarting(h) && !off
}

// buffered collects the conditions that could not be stored when they began.
func (f *collector) buffered() {
	at := Scope{fromMemory, "site"}
	f.conditions[at] = nil
	for _, k := range f.facts.Buffered {
		k.Since = f.facts.Time.Add(-k.For)
		f.conditions[at] = append(f.conditions[at], k.Condition)
	}
}

// Unstored returns this controller's buffered conditions that match l, as alarms.
func (m *Manager) Unstored(tx *store.Tx, l List) (alarms []*api.Alarm) {
	m.buffer.mu.Lock()
	none := len(m.buffer.found) == 0
	m.buffer.mu.Unlock()
	if none { // the usual case; avoid reading all alarms
		return nil
	}
	monotonic := m.config.Monotonic()
	stored := false
	all := read(tx)
	l.Entity = all.names.path(l.Entity)
	m.buffer.mu.Lock()
	defer m.buffer.mu.Unlock()
	for id, k := range m.buffer.found {
		began := tx.Now().Add(-monotonic.Sub(k.began))
		a := &api.Alarm{
			Schema: 1, ID: id, Condition: k.Condition, Source: fromMemory, State: api.Pending, Raised: began,
			Changed: began, Stored: &stored,
		}
		if m.isActive(&k, monotonic) {
			a.State = api.Active
		}
		if k.ended.IsZero() && l.matches(a, all, tx.Now()) {
			alarms = append(alarms, all.show(a))
		}
	}
	return alarms
}
