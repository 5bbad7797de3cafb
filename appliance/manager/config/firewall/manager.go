package firewall

import (
	"context"
	"crypto/rand"
	"net/netip"
	"reflect"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

const queryTimeout = 10 * time.Second

// Manager sends the site's members to all hosts, also while their firewall is off, and queries their rules.
type Manager struct {
	store *store.Store
	ports []images.Port
	polls *poll.Server[status, orders]
	turn  chan struct{} // held during a query

	mu      sync.Mutex // guards the fields below
	members Members
	queries map[string]string // last request to each host that has the members, or ""
}

// New returns a manager. ports are those of the controller's release.
func New(s *store.Store, ports []images.Port) *Manager {
	return &Manager{
		store: s, ports: onNetwork(ports), polls: poll.NewServer[status, orders](), turn: make(chan struct{}, 1),
	}
}

// Topic returns the site's end of [Topic].
func (m *Manager) Topic() poll.Topic {
	return poll.Topic{Name: Topic, Serve: m.polls.Serve, Reset: m.polls.Reset}
}

// Run runs while this controller is active.
func (m *Manager) Run(ctx context.Context) error {
	defer m.publish(Members{}, nil)
	kinds := []string{"host", "config", "vote", "siteconfig"}
	m.store.Follow(ctx, kinds, time.Second, time.Minute, func(ctx context.Context) {
		var members Members
		var hosts []string
		err := m.store.View(ctx, func(tx *store.Tx) error {
			members = MembersOf(tx)
			members.Ports = m.ports
			hosts = nil
			for _, h := range store.Hosts().Scan(tx) {
				if h.Phase == api.InService {
					hosts = append(hosts, h.ID)
				}
			}
			return nil
		})
		if err == nil { // the store reports its own failures
			m.publish(members, hosts)
		}
	})
	return nil
}

// publish sends the members to those hosts that do not have them.
func (m *Manager) publish(members Members, hosts []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	changed := !reflect.DeepEqual(members, m.members)
	queries := map[string]string{}
	for _, host := range hosts {
		query, sent := m.queries[host]
		queries[host] = query
		if changed || !sent {
			_ = m.polls.Publish(host, orders{members, query}) // plain structs always marshal
		}
	}
	m.members = members
	m.queries = queries
}

// ask requests the details of a host, and returns the ID of the request.
func (m *Manager) ask(host string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	id := rand.Text()
	if _, sent := m.queries[host]; sent {
		m.queries[host] = id
		_ = m.polls.Publish(host, orders{m.members, id})
	}
	return id
}

// Show queries a host for its rules and denials.
func (m *Manager) Show(ctx context.Context, host string) (*api.FirewallStatus, error) {
	var h *api.Host
	err := m.store.View(ctx, func(tx *store.Tx) (err error) { h, err = store.FindHost(tx, host); return err })
	switch {
	case err != nil:
		return nil, err
	case h.Phase != api.InService || h.Availability == api.Offline:
		return nil, api.Conflict.Errorf("cannot show the firewall of host %s: it is offline or not installed; "+
			"see roost host show %[1]s", h.Name)
	}
	select {
	case m.turn <- struct{}{}:
		defer func() { <-m.turn }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	for id := m.ask(h.ID); ; {
		if s := m.polls.Statuses()[h.ID].Status; s.Query == id {
			return &s.FirewallStatus, nil
		}
		select {
		case <-m.polls.Changed():
		case <-ctx.Done():
			return nil, api.Conflict.Errorf("cannot show the firewall of host %s: it does not respond; try again",
				h.Name)
		}
	}
}

// Summaries returns the mode and the count of denials of each connected host, by host ID.
func (m *Manager) Summaries() map[string]api.FirewallStatus {
	out := map[string]api.FirewallStatus{}
	for host, received := range m.polls.Statuses() {
		if time.Since(received.At) < disconnectAfter {
			out[host] = received.Status.FirewallStatus
		}
	}
	return out
}

// WouldDeny reports whether a host with a configuration would still deny some traffic if it enforced its firewall.
func (m *Manager) WouldDeny(c *spec.Config, d api.FirewallDenial) bool {
	source, err := netip.ParseAddr(d.Source)
	if err != nil {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return !policy{config: c, ports: m.ports, members: m.members}.enforced().admits(source, d.Protocol, d.Port)
}
