package ceph

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
)

// history is what the steps have done since the daemon started.
type history struct {
	accounts sync.Map // the state that each step has applied, by its name; see [userKeeper.accountStep]

	mu          sync.Mutex // guards the fields below
	events      []string
	confirmed   map[string]time.Time // the start of the unit for which a step has succeeded; see [services.once]
	osdsAwaited time.Time            // time at which a step first waited for an OSD
	stage       api.State            // the last stage of an upgrade that this host has completed
}

// remember records an event, and reports whether it has occurred before.
func (h *history) remember(event string) (again bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if slices.Contains(h.events, event) {
		return true
	}
	h.events = append(h.events, event)
	return false
}

func (h *history) remembers(event string) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Contains(h.events, event)
}

// awaitOSDs records that a step waits for an OSD, and returns the time since the first one did.
func (h *history) awaitOSDs(now time.Time) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.osdsAwaited = cmp.Or(h.osdsAwaited, now)
	return now.Sub(h.osdsAwaited).Abs()
}

func (h *history) complete(stage api.State) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.stage = stage
}

func (h *history) completedStage() api.State {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.stage
}
