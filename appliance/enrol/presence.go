package enrol

import (
	"time"

	"roost/appliance/api"
)

// Heard records that the host has just made a request.
func (m *Manager) Heard(host string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.heard[host] = m.config.Now()
}

// quiet returns the time since the last request of the host. LastSeen of its record is read only once, for a host that
// this manager has not heard of itself; after that elapsed time counts. So setting the clock, by years when a time
// server first answers, does not change the result. A LastSeen in the future means now.
func (m *Manager) quiet(h *api.Host, wall time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.polls[h.ID] > 0 {
		return 0
	}
	now := m.config.Now()
	last, ok := m.heard[h.ID]
	if !ok {
		last = now.Add(-max(0, wall.Sub(h.LastSeen)))
		m.heard[h.ID] = last
	}
	return now.Sub(last)
}

// live reports whether a request of the host is open or ended within Limits.OfflineAfter.
func (m *Manager) live(h *api.Host, wall time.Time) bool {
	return m.quiet(h, wall) < m.config.Limits.OfflineAfter
}

// liveIn is live by id, and stricter with machines that wait for a grant: they poll without a pause.
func (m *Manager) liveIn(hosts []*api.Host, wall time.Time) func(string) bool {
	byID := make(map[string]*api.Host, len(hosts))
	for _, h := range hosts {
		byID[h.ID] = h
	}
	return func(id string) bool {
		h := byID[id]
		if h == nil {
			return false
		}
		if h.Phase == api.Discovered || h.Phase == api.Approved {
			return m.quiet(h, wall) < m.config.Limits.OfflineAfter/6
		}
		return m.live(h, wall)
	}
}

// forgetHosts drops the state of hosts that have no record any more.
func (m *Manager) forgetHosts(known map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, at := range m.heard {
		if !known[id] && m.config.Now().Sub(at) > time.Minute { // one that was just recorded may not be in known yet
			delete(m.heard, id)
			delete(m.again, id)
		}
	}
}
