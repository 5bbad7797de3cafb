package enroll

import (
	"context"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// Await waits up to d for the grant for key. It returns nil if there is none yet.
func (m *Manager) Await(ctx context.Context, key images.Digest, d time.Duration) (*api.Grant, error) {
	host, err := m.hostByKey(ctx, key)
	if err != nil {
		return nil, err
	}
	m.beginPoll(host)
	defer m.endPoll(host)
	if err := m.retryApproval(ctx, host); err != nil {
		return nil, err
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		m.mu.Lock()
		wake := m.wake
		m.mu.Unlock()
		grant, err := m.granted(ctx, host, key)
		if err != nil || grant != nil {
			return grant, err
		}
		select {
		case <-wake:
		case <-timer.C:
			return nil, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (m *Manager) beginPoll(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polls[id]++
}

func (m *Manager) endPoll(id string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.polls[id]--
	if m.polls[id] == 0 {
		delete(m.polls, id)
	}
	m.lastSeen[id] = m.config.Now()
}

// hostByKey returns the ID of the host with the key.
func (m *Manager) hostByKey(ctx context.Context, key images.Digest) (id string, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if h.Fingerprint == key {
				id = h.ID
				return nil
			}
		}
		return unknownKey()
	})
	return id, err
}

func (m *Manager) granted(ctx context.Context, host string, key images.Digest) (grant *api.Grant, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		if h := store.Hosts().Get(tx, host); h == nil || h.Fingerprint != key {
			return unknownKey()
		}
		grant = grants().Get(tx, host)
		return nil
	})
	return grant, err
}

func unknownKey() error {
	return api.Gone.Errorf("cannot wait for a grant: no machine with this key is known; enroll again")
}

func (m *Manager) wakeAll() {
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.wake)
	m.wake = make(chan struct{})
}
