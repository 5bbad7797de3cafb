package workload

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/store"
)

// maxAge is the time for which clients share the result of a query.
const maxAge = time.Second

// Manager keeps the last list of each kind in the memory of the active controller.
type Manager struct {
	queried sync.Map // IDs of hosts
	store   *store.Store
	polls   *poll.Server[response, query]
	active  atomic.Bool

	lock  chan struct{}     // held during a query, unlike a mutex with a cancelable wait; guards cache
	cache map[string]cached // lists by kind
}

// cached is the last list of one kind, and the result of the last query.
type cached struct {
	api.WorkloadSource
	items   []api.Workload
	queried time.Time
}

// source is the place at which one kind of workload is read.
type source struct {
	kind, component string
	host            api.Instance // zero if no host coordinates the component
}

// New returns a manager.
func New(s *store.Store) *Manager {
	return &Manager{
		store: s, polls: poll.NewServer[response, query](), lock: make(chan struct{}, 1), cache: map[string]cached{},
	}
}

// Topic returns the site's end of [Topic].
func (m *Manager) Topic() poll.Topic {
	return poll.Topic{Name: Topic, Serve: m.Serve, Reset: m.polls.Reset}
}

// Serve serves a request of [Topic]. Only a host that was queried may send lists, which can be large.
func (m *Manager) Serve(ctx context.Context, host string, in *api.Poll) (*api.PollResponse, error) {
	if _, queried := m.queried.Load(host); !queried {
		in.Status = json.RawMessage("{}")
	}
	return m.polls.Serve(ctx, host, in)
}

// Run runs while this controller is active.
func (m *Manager) Run(ctx context.Context) error {
	m.active.Store(true)
	<-ctx.Done()
	m.active.Store(false)
	return nil
}

// List returns the workloads that match a filter. It queries their sources, which takes up to six seconds if one hangs.
func (m *Manager) List(ctx context.Context, f Filter) (*api.Workloads, error) {
	var sources []source
	var alarms []*api.Alarm
	err := m.store.View(ctx, func(tx *store.Tx) error {
		sources = sourcesOf(store.Placement(tx), store.Hosts().Scan(tx))
		alarms = store.Alarms().Scan(tx)
		return f.resolve(tx)
	})
	if err != nil {
		return nil, err
	}
	sources = slices.DeleteFunc(sources, func(s source) bool { return f.Kind != "" && f.Kind != s.kind })
	lists, err := m.current(ctx, sources)
	if err != nil {
		return nil, err
	}
	return f.apply(lists, alarmsByEntity(alarms, time.Now())), nil
}

// sourcesOf returns a source for each component that runs workloads on any host.
func sourcesOf(p *api.Placement, hosts []*api.Host) (sources []source) {
	add := func(kind, component string, role api.Instances) {
		if !slices.ContainsFunc(hosts, func(h *api.Host) bool { return h.Runs(component) }) {
			return
		}
		s := source{kind: kind, component: component}
		if i := slices.IndexFunc(role, func(in api.Instance) bool { return p.Coordinates(role, in.Host) }); i >= 0 {
			s.host = role[i]
		}
		sources = append(sources, s)
	}
	add(api.WorkloadVM, api.OpenStack, p.OpenStack)
	add(api.WorkloadPod, api.Kubernetes, p.Servers)
	return sources
}

// current returns the list of each source, after it has refreshed those that are older than maxAge.
func (m *Manager) current(ctx context.Context, sources []source) (lists []cached, err error) {
	select {
	case m.lock <- struct{}{}:
		defer func() { <-m.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	due := slices.DeleteFunc(slices.Clone(sources), func(s source) bool {
		return time.Since(m.cache[s.kind].queried) < maxAge
	})
	responses, err := m.query(ctx, due)
	if err != nil {
		return nil, err
	}
	for _, s := range due {
		c := m.cache[s.kind]
		c.Kind = s.kind
		c.Host = s.host.Name
		c.queried = time.Now()
		switch list, received := responses[s.host.Host].Lists[s.component]; {
		case !m.active.Load():
			c.Error = "this controller is not active"
		case s.host.Host == "":
			c.Error = "no host runs the control plane of " + s.component
		case !received:
			c.Error = s.host.Name + " does not respond"
		case list.Error != "":
			c.Error = s.host.Name + ": " + list.Error
		default:
			c.Error = ""
			c.Updated = c.queried.UTC()
			c.Truncated = list.Truncated
			c.items = list.Items
		}
		m.cache[s.kind] = c
	}
	for _, s := range sources {
		lists = append(lists, m.cache[s.kind])
	}
	return lists, nil
}

// query returns the responses that arrive in time, by host ID. It does not wait for a host that is not polling.
func (m *Manager) query(ctx context.Context, sources []source) (map[string]response, error) {
	id := rand.Text()
	components := map[string][]string{}
	for _, s := range sources {
		if time.Since(m.polls.Statuses()[s.host.Host].At) < poll.Interval+2*time.Second {
			components[s.host.Host] = append(components[s.host.Host], s.component)
		}
	}
	for host := range components {
		m.queried.Store(host, true)
		if err := m.polls.Publish(host, query{id, components[host]}); err != nil {
			return nil, err
		}
	}
	responses := map[string]response{}
	timeout := time.After(queryTimeout)
	for len(responses) < len(components) {
		select {
		case <-m.polls.Changed():
		case <-timeout:
			return responses, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		for host, received := range m.polls.Statuses() {
			if components[host] != nil && received.Status.ID == id {
				responses[host] = received.Status
			}
		}
	}
	return responses, nil
}
