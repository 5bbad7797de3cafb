package software

import (
	"cmp"
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
)

// keepUpdates is the number of updates that the site retains. One with 200 hosts takes 50 kB, and the store holds all
// in memory.
const keepUpdates = 50

// trimUpdates deletes all but the newest keepUpdates updates.
func (m *Manager) trimUpdates(ctx context.Context) error {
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

// progressMark is when a host started an update or last made progress. date is the stored time, which identifies the
// event, and at is the same moment on the manager's monotonic clock.
type progressMark struct {
	date time.Time
	at   time.Time
}

// overdue returns a function that reports whether a host has made no progress within the time limit. wall is the
// current wall-clock time. It is used only once, for a host that started before this manager did, and cannot by itself
// make the host overdue, because it may be wrong. After that, only the monotonic clock counts.
func (m *Manager) overdue(wall time.Time) func(*api.HostUpdate) (bool, time.Duration) {
	return func(hu *api.HostUpdate) (bool, time.Duration) {
		m.mu.Lock()
		defer m.mu.Unlock()
		now := m.config.Now()
		b, ok := m.progress[hu.Host]
		if date := cmp.Or(hu.Progressed, hu.Started); !ok || !b.date.Equal(date) {
			b = progressMark{date, now.Add(-min(max(0, wall.Sub(date)), m.config.Limit*5/6))}
			m.progress[hu.Host] = b
		}
		return now.Sub(b.at) > m.config.Limit, m.config.Limit
	}
}
