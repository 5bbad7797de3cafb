package host

import (
	"slices"
	"time"

	"roost/appliance/api"
)

// Contact is what the last requests of a host show beside what it reports.
type Contact struct {
	Expires time.Time // end of the certificate that it uses
	// Apart is by how much its clock is ahead of this controller's, negative if it is behind. nil: it does not say
	Apart *time.Duration
	// Owner and Clone describe two machines that run as this host. Only Owner receives orders. Empty: there is one
	Owner, Clone string
}

// clockSamples is how many reports tell the difference of two clocks. A request takes its time, and now and then a long
// one, so the fastest of them counts.
const clockSamples = 8

// Meet notes until when the certificate of a reporting host is valid, and when it sent its report by its own clock.
func (m *Manager) Meet(id string, expires time.Time, report *api.Report) {
	now := m.config.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	c := contact{expires: expires, machines: m.contacts[id].machines}
	if !report.Time.IsZero() {
		c.late = append(slices.Clone(m.contacts[id].late), now.Sub(report.Time))
		c.late = c.late[max(0, len(c.late)-clockSamples):]
	}
	m.contacts[id] = c
}

// contact is what a [Contact] is worked out from.
type contact struct {
	machines
	expires time.Time
	late    []time.Duration // from when the host says that it sent a report until it came, the oldest first
}

// Contacts returns what is known of the hosts that reported to this controller since it became the active one.
func (m *Manager) Contacts() map[string]Contact {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make(map[string]Contact, len(m.contacts))
	for id, c := range m.contacts {
		if c.expires.IsZero() {
			continue // no report was accepted yet
		}
		next := Contact{Expires: c.expires}
		if c.cloned && m.config.Now().Sub(c.refusedAt) <= m.config.Offline {
			next.Owner, next.Clone = c.owner.hardware, c.refused.hardware
		}
		if len(c.late) == clockSamples {
			apart := -slices.Min(c.late)
			next.Apart = &apart
		}
		out[id] = next
	}
	return out
}
