package software

import (
	"cmp"
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// keepUpdates is how many updates the site keeps. One with 200 hosts takes 50 kB, and the store holds all in memory.
const keepUpdates = 50

// forget deletes the oldest updates.
func (m *Manager) forget(ctx context.Context) error {
	var ids []string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		ids = store.Updates().IDs(tx)
		return nil
	})
	if err != nil {
		return err
	}
	return m.config.Store.Each(ctx, ids[:max(0, len(ids)-keepUpdates)], func(tx *store.Tx, id string) error {
		store.Updates().Delete(tx, id)
		return nil
	})
}

// beginning is when a host started an update or last made progress: the date in its record, which identifies the
// event, and the time by the manager's monotonic clock.
type beginning struct {
	date time.Time
	at   time.Time
}

// overdue returns a function that reports whether a host has made no progress within the time limit. wall is the
// current date. It is used once, for a host that started before this manager did, and cannot make the host overdue by
// itself: it may be wrong. After that, only the monotonic clock counts.
func (m *Manager) overdue(wall time.Time) func(*api.HostUpdate) (bool, time.Duration) {
	return func(hu *api.HostUpdate) (bool, time.Duration) {
		m.mu.Lock()
		defer m.mu.Unlock()
		now := m.config.Now()
		b, ok := m.began[hu.Host]
		if date := cmp.Or(hu.Progressed, hu.Started); !ok || !b.date.Equal(date) {
			b = beginning{date, now.Add(-min(max(0, wall.Sub(date)), m.config.Limit*5/6))}
			m.began[hu.Host] = b
		}
		return now.Sub(b.at) > m.config.Limit, m.config.Limit
	}
}
