package reroute

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"roost/appliance/api/poll"
	"roost/appliance/store"
	"roost/images/sleep"
)

// switchoverDelay lets the other controllers report whether they have lost the first network too.
const switchoverDelay = 5 * time.Second

// Manager is the site's half.
type Manager struct {
	Polls    *poll.Server[Status, Orders]
	Store    *store.Store
	Host     string                                       // host ID of this controller
	Handover func(ctx context.Context, host string) error // makes another controller the active one
	Log      *slog.Logger
}

// Topic returns the site's end of [Topic].
func (m *Manager) Topic() poll.Topic {
	return poll.Topic{Name: Topic, Serve: m.Polls.Serve, Reset: m.Polls.Reset}
}

// Run runs while this controller is active.
func (m *Manager) Run(ctx context.Context) error {
	var wait sync.WaitGroup
	defer wait.Wait()
	wait.Go(func() { m.followFirstNetwork(ctx) })
	m.Store.Follow(ctx, []string{"config", "vote"}, time.Second, time.Minute, func(ctx context.Context) {
		if err := m.publish(ctx); err != nil && ctx.Err() == nil {
			m.Log.Warn("cannot list the networks of hosts; retrying", "error", err)
		}
	})
	return nil
}

// publish sends each host with several networks its peers.
func (m *Manager) publish(ctx context.Context) error {
	hosts := map[string]Addresses{}
	members := []string{m.Host}
	err := m.Store.View(ctx, func(tx *store.Tx) error {
		members = append(members, store.Votes().IDs(tx)...)
		for _, id := range store.Hosts().IDs(tx) {
			if a := addressesOf(store.Configs().Peek(tx, id)); len(a.Alternatives) > 0 {
				hosts[id] = a
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	ids := slices.Sorted(maps.Keys(hosts))
	for _, id := range ids {
		var orders Orders
		for _, other := range ids {
			if other != id && (slices.Contains(members, id) || slices.Contains(members, other)) {
				orders.Peers = append(orders.Peers, hosts[other])
			}
		}
		err = errors.Join(err, m.Polls.Publish(id, orders))
	}
	return err
}

// followFirstNetwork hands the site over when this controller has lost the first network, because operators and new
// machines need the active one there.
func (m *Manager) followFirstNetwork(ctx context.Context) {
	for ctx.Err() == nil {
		before := betterConnected(m.Host, m.Polls.Statuses(), time.Now())
		if len(before) == 0 {
			select {
			case <-ctx.Done():
			case <-m.Polls.Changed():
			}
			continue
		}
		if !sleep.For(ctx, switchoverDelay) {
			return
		}
		after := betterConnected(m.Host, m.Polls.Statuses(), time.Now())
		for _, member := range m.Store.Members(ctx) {
			if !slices.Contains(before, member.Name) || !slices.Contains(after, member.Name) {
				continue
			}
			if _, err := m.Store.Successor(ctx, member.Name); err != nil {
				continue // such as a learner or a witness
			}
			if err := m.Handover(ctx, member.Name); err != nil && ctx.Err() == nil {
				m.Log.Warn("cannot hand over to a controller on the first network", "error", err)
			}
			break
		}
	}
}

// betterConnected returns the hosts that have the first network, if self reaches its peers only on others.
func betterConnected(self string, statuses map[string]poll.Received[Status], now time.Time) (hosts []string) {
	fresh := func(host string) bool { return now.Sub(statuses[host].At) < 2*poll.Interval }
	if own := statuses[self].Status; own.Direct || !own.Rerouted || !fresh(self) {
		return nil
	}
	for host, received := range statuses {
		if received.Status.Direct && fresh(host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}
