package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/component/openstack"
	"roost/appliance/linux/sparse"
	"roost/appliance/operation"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Topic is the topic of the orders with which hosts take part in backups.
const Topic = "snapshots"

const orderTimeout = 2 * time.Minute

// order is an order for a host. It has at most one field besides its ID, and is none without an ID.
type order struct {
	ID      string                  `json:"id,omitempty"`
	Capture *openstack.CaptureOrder `json:"capture,omitempty"`
	Freeze  string                  `json:"freeze,omitempty"` // volume to freeze until the next order
	Thaw    string                  `json:"thaw,omitempty"`   // ID of that order; fails if its freeze has ended
	Store   *storeOrder             `json:"store,omitempty"`
}

// result is the status of a host: the result of its order.
type result struct {
	ID      string             `json:"id,omitempty"`
	Error   string             `json:"error,omitempty"`
	Code    api.Code           `json:"code,omitempty"` // code of the error
	Capture *openstack.Capture `json:"capture,omitempty"`
	Store   storeResult        `json:"store,omitzero"`
}

// transferCode returns the code under which a host reports an error, or the empty code.
func transferCode(err error) api.Code {
	switch {
	case errors.Is(err, sparse.ErrStarted):
		return api.CodeWorkloadStarted
	case errors.Is(err, sparse.ErrInterrupted):
		return api.CodeInterrupted
	}
	return ""
}

// errNoHost reports that a host takes no orders, because it is down or cannot reach this controller.
var errNoHost = errors.New("its host does not respond")

// findHost returns the ID of the host with a name, if it takes orders. After a failover it waits for that, because the
// interrupted job starts again before the hosts have found this controller.
func (m *Manager) findHost(ctx context.Context, name string) (id string, err error) {
	const silence = 3 * poll.Interval
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, h := range store.Hosts().Scan(tx) {
			if h.Name == name {
				id = h.ID
				return nil
			}
		}
		return errNoHost
	})
	for err == nil && time.Since(m.Polls.Statuses()[id].At) >= silence {
		if time.Since(m.activated) >= silence || !sleep.For(ctx, 100*time.Millisecond) {
			return "", cmp.Or(ctx.Err(), errNoHost)
		}
	}
	return id, err
}

// command has the host with a name execute an order.
func (m *Manager) command(ctx context.Context, name string, o order) (*result, error) {
	host, err := m.findHost(ctx, name)
	if err != nil {
		return nil, err
	}
	defer m.Polls.Publish(host, order{})
	return m.send(ctx, host, name, o)
}

// send replaces the order of a host, and waits for its result.
func (m *Manager) send(ctx context.Context, host, name string, o order) (*result, error) {
	o.ID = operation.NewID()
	if err := m.Polls.Publish(host, o); err != nil {
		return nil, err
	}
	for timeout := time.After(o.timeout()); ; {
		if status := m.Polls.Statuses()[host].Status; status.ID == o.ID {
			if status.Error != "" {
				code := cmp.Or(status.Code, api.CodeOfSentence(status.Error))
				return nil, code.Errorf("%s: %s", name, status.Error)
			}
			return &status, nil
		}
		select {
		case <-m.Polls.Changed():
		case <-timeout:
			return nil, fmt.Errorf("%s has not completed its order within %v", name, orderTimeout)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// whileFrozen calls do, and reports whether the host with a name has kept a volume frozen for all that time. If not, a
// snapshot is still as good as the volume after a power cut.
func (m *Manager) whileFrozen(ctx context.Context, name, volume string, do func() error) (frozen bool, err error) {
	host, err := m.findHost(ctx, name)
	if err != nil {
		return false, do()
	}
	defer m.Polls.Publish(host, order{})
	freeze, failure := m.send(ctx, host, name, order{Freeze: volume})
	if err = do(); failure == nil {
		_, failure = m.send(ctx, host, name, order{Thaw: freeze.ID})
	}
	if failure != nil {
		m.config.Log.Info("a volume is saved without a freeze", "volume", volume, "reason", failure)
	}
	return failure == nil, err
}

// Topic returns the site's end of [Topic].
func (m *Manager) Topic() poll.Topic {
	return poll.Topic{Name: Topic, Serve: m.Polls.Serve, Reset: m.Polls.Reset}
}
