package fault

import (
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// kept is what a controller finds wrong with the site's store. It is in memory, for the store may not take it just
// then.
type kept struct {
	mu    sync.Mutex               // guards found
	found map[string]keptCondition // by alarm
}

type keptCondition struct {
	api.Condition
	began time.Time // by the clock that does not jump
	ended time.Time // likewise; zero: it is there
}

// keptOn is how long a condition is remembered after its end. In this time the store can be written again, and learns
// of it.
const keptOn = 5 * time.Second

// Keep takes everything that this controller finds wrong with the site's store. People see it at once in
// [Manager.Unstored]; what concerns the site is settled as soon as the store can be written, though it may be over by
// then.
func (m *Manager) Keep(wrong []api.Condition) {
	steady := m.config.Steady()
	m.kept.mu.Lock()
	defer m.kept.mu.Unlock()
	next := map[string]keptCondition{}
	for _, c := range wrong {
		k, known := m.kept.found[c.AlarmID()]
		if !known || !k.ended.IsZero() {
			k = keptCondition{began: steady}
		}
		k.Condition = c
		next[c.AlarmID()] = k
	}
	for id, k := range m.kept.found {
		if _, still := next[id]; still || !m.stands(&k, steady) {
			continue
		}
		if k.ended.IsZero() {
			k.ended = steady
		}
		if steady.Sub(k.ended) < keptOn {
			next[id] = k
		}
	}
	m.kept.found = next
}

// stands reports whether a condition was there for long enough to be an alarm, by what the site says of its kind.
func (m *Manager) stands(k *keptCondition, steady time.Time) bool {
	if !k.ended.IsZero() {
		steady = k.ended
	}
	kind := m.kinds.Load().Of(k.Kind, k.Entity)
	return kind.Off == "" && steady.Sub(k.began) >= time.Duration(kind.After)
}

// Kept is a condition from the memory of a controller, and for how long it has been there.
type Kept struct {
	api.Condition
	For time.Duration
}

// lasting returns what the store is to learn of the site.
func (m *Manager) lasting() (all []Kept) {
	steady := m.config.Steady()
	m.kept.mu.Lock()
	defer m.kept.mu.Unlock()
	for _, k := range m.kept.found {
		if k.Root() == "site" && m.stands(&k, steady) {
			all = append(all, Kept{k.Condition, steady.Sub(k.began)})
		}
	}
	return all
}

// QuorumLost is the kind of the alarm that a controller raises while it has no quorum.
const QuorumLost = "quorum-lost"

// Outage returns the alarm of that kind as people read it; nil unless it is active on this controller.
func (m *Manager) Outage(now time.Time) *api.Alarm {
	steady, c := m.config.Steady(), api.Condition{Kind: QuorumLost, Entity: "site"}
	m.kept.mu.Lock()
	defer m.kept.mu.Unlock()
	k, found := m.kept.found[c.AlarmID()]
	if !found || !k.ended.IsZero() || !m.stands(&k, steady) {
		return nil
	}
	began := now.Add(-steady.Sub(k.began)).UTC()
	a := &api.Alarm{
		Schema: 1, ID: c.AlarmID(), Condition: k.Condition, Source: fromMemory, State: api.Standing, Raised: began,
		Changed: began, Name: c.Entity,
	}
	describe(a, kindOf(a.Kind))
	return a
}

// RestartsController reports whether a host is a controller that restarts now, for an order or an update.
func RestartsController(h *api.Host) bool {
	off := h.Availability == api.Offline || h.Restart != nil && h.Restart.Off
	return h.Personality.RunsControlPlane() && isRestarting(h) && !off
}

// kept finds what could not be stored when it began.
func (f *findings) kept() {
	at := Scope{fromMemory, "site"}
	f.wrong[at] = nil
	for _, k := range f.facts.Kept {
		k.Since = f.facts.Time.Add(-k.For)
		f.wrong[at] = append(f.wrong[at], k.Condition)
	}
}

// Unstored returns what this controller finds wrong with the site's store, as the alarms that l lists.
func (m *Manager) Unstored(tx *store.Tx, l List) (alarms []*api.Alarm) {
	m.kept.mu.Lock()
	none := len(m.kept.found) == 0
	m.kept.mu.Unlock()
	if none { // nearly always, and to read all alarms takes long where there are many
		return nil
	}
	steady, stored, all := m.config.Steady(), false, read(tx)
	l.Entity = all.names.path(l.Entity)
	m.kept.mu.Lock()
	defer m.kept.mu.Unlock()
	for id, k := range m.kept.found {
		began := tx.Now().Add(-steady.Sub(k.began))
		a := &api.Alarm{
			Schema: 1, ID: id, Condition: k.Condition, Source: fromMemory, State: api.Pending, Raised: began,
			Changed: began, Stored: &stored,
		}
		if m.stands(&k, steady) {
			a.State = api.Standing
		}
		if k.ended.IsZero() && l.matches(a, all, tx.Now()) {
			alarms = append(alarms, all.show(a))
		}
	}
	return alarms
}
