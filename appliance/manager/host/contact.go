package host

import (
	"slices"
	"time"

	"roost/appliance/api"
)

// Contact holds the facts that the site observes about a host's last requests, as opposed to those that it reports.
type Contact struct {
	Expires time.Time // expiry of the host's certificate
	// ClockOffset is how far the host's clock is ahead of this controller's, negative if behind; nil if unknown.
	ClockOffset *time.Duration
	// Owner and Clone describe two machines that run as this host; both are empty if there is only one. Only Owner
	// receives orders.
	Owner, Clone string
}

// clockSamples is the number of reports from which the clock offset is estimated. Latency varies, so the fastest one
// is used.
const clockSamples = 8

// RecordContact records the certificate expiry of a reporting host, and the send time of the report by the host's
// clock.
func (m *Manager) RecordContact(id string, expires time.Time, report *api.Report) {
	now := m.config.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	c := contact{expires: expires, machines: m.contacts[id].machines}
	if !report.Time.IsZero() {
		c.delays = append(slices.Clone(m.contacts[id].delays), now.Sub(report.Time))
		c.delays = c.delays[max(0, len(c.delays)-clockSamples):]
	}
	m.contacts[id] = c
}

// contact is the raw data of a [Contact].
type contact struct {
	machines
	expires time.Time
	delays  []time.Duration // arrival time minus reported send time, the oldest first
}

// Contacts returns the contacts of the hosts that have reported to this controller since it became active.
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
			next.Owner = c.owner.hardware
			next.Clone = c.refused.hardware
		}
		if len(c.delays) == clockSamples {
			offset := -slices.Min(c.delays)
			next.ClockOffset = &offset
		}
		out[id] = next
	}
	return out
}
