package enroll

import (
	"time"

	"roost/appliance/api"
)

// MarkSeen records that the host has just made a request.
func (m *Manager) MarkSeen(host string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lastSeen[host] = m.config.Now()
}

// sinceSeen returns the time since the host's last request. The record's LastSeen is read only once, for a host that
// this manager has not seen; after that, monotonic time is used. A clock step, such as the first NTP synchronization,
// therefore does not change the result. A LastSeen in the future counts as now.
func (m *Manager) sinceSeen(h *api.Host, wall time.Time) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.polls[h.ID] > 0 {
		return 0
	}
	now := m.config.Now()
	last, ok := m.lastSeen[h.ID]
	if !ok {
		last = now.Add(-max(0, wall.Sub(h.LastSeen)))
		m.lastSeen[h.ID] = last
	}
	return now.Sub(last)
}

// live reports whether a request of the host is open or ended within Limits.OfflineAfter.
func (m *Manager) live(h *api.Host, wall time.Time) bool {
	return m.sinceSeen(h, wall) < m.config.Limits.OfflineAfter
}

// liveIn returns live as a function of the host ID. It is stricter for machines that wait for a grant, because they
// poll continuously.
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
			return m.sinceSeen(h, wall) < m.config.Limits.OfflineAfter/6
		}
		return m.live(h, wall)
	}
}

// forgetHosts drops the state of hosts that no longer have a record.
func (m *Manager) forgetHosts(known map[string]bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, at := range m.lastSeen {
		if !known[id] && m.config.Now().Sub(at) > time.Minute { // a new host may not be in known yet
			delete(m.lastSeen, id)
			delete(m.retry, id)
		}
	}
}
