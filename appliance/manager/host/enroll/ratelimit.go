package enroll

import "time"

// bucket is the token bucket of one source address.
type bucket struct {
	tokens float64
	at     time.Time
}

const maxSources = 4096

// allow takes one token from the source's bucket. At maxSources, full buckets are dropped; if none is full, further
// addresses share one bucket.
func (m *Manager) allow(source string, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.buckets[source] == nil && len(m.buckets) >= maxSources {
		m.dropFull(now)
		if len(m.buckets) >= maxSources {
			source = ""
		}
	}
	b := m.buckets[source]
	if b == nil {
		b = &bucket{tokens: float64(m.config.Limits.Burst), at: now}
		m.buckets[source] = b
	}
	b.fill(now, m.config.Limits)
	if b.tokens < 1 {
		return false
	}
	b.tokens--
	return true
}

func (b *bucket) fill(now time.Time, limits Limits) {
	b.tokens = min(float64(limits.Burst), b.tokens+limits.Rate*now.Sub(b.at).Seconds())
	b.at = now
}

// dropFull removes full buckets, which are equivalent to new ones.
func (m *Manager) dropFull(now time.Time) {
	for source, b := range m.buckets {
		b.fill(now, m.config.Limits)
		if b.tokens >= float64(m.config.Limits.Burst) {
			delete(m.buckets, source)
		}
	}
}

func (m *Manager) forgetSources(now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dropFull(now)
}
