// Package inspection reads the state of Ceph and Kubernetes in their own terms, for support bundles.
//
// The [Manager] on the active controller calls the host that coordinates a component, where [Serve] queries it.
//
// Promises: nothing is read unless a client requests it, and then by one request at a time for each component; a query
// that fails leaves the results of the others.
//
// Rejected: running the components' clients on the operator's computer, which needs their programs, further
// credentials, and a route that a hub does not offer.
package inspection

import (
	"context"
	"errors"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/api/poll/call"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Topic is the topic of package poll.
const Topic = "inspections" // frozen: part of a route

const (
	readTimeout = 40 * time.Second // time for a component to respond to all queries
	// Timeout is the longest time that [Manager.Inspect] takes.
	Timeout = readTimeout + 5*time.Second
)

// Source is a component that can describe its entire cluster.
type Source interface {
	// Inspect returns the results of its queries. They must not contain secrets.
	Inspect(context.Context, *spec.Config) []api.InspectionFile
}

// Serve responds to the active controller until ctx ends. sources has the components by family, and config returns the
// host's configuration or nil.
func Serve(ctx context.Context, site poll.Site, sources map[string]Source, config func() *spec.Config) error {
	inspect := func(ctx context.Context, component string) ([]api.InspectionFile, error) {
		source := sources[component]
		c := config()
		if source == nil || c == nil {
			return nil, errors.New("it is not configured yet")
		}
		ctx, cancel := context.WithTimeout(ctx, readTimeout)
		defer cancel()
		return source.Inspect(ctx, c), nil
	}
	return (&call.Callee[string, []api.InspectionFile]{Site: site, Topic: Topic, Handle: inspect}).Run(ctx)
}

// Manager serves the requests for inspections.
type Manager struct {
	store  *store.Store
	caller *call.Caller[string, []api.InspectionFile]
	busy   map[string]chan struct{} // by component, a channel that is full during an inspection
}

// New returns a manager.
func New(s *store.Store) *Manager {
	return &Manager{
		store: s, caller: call.NewCaller[string, []api.InspectionFile](Topic),
		busy: map[string]chan struct{}{api.Ceph: make(chan struct{}, 1), api.Kubernetes: make(chan struct{}, 1)},
	}
}

// Topic returns the site's end of [Topic].
func (m *Manager) Topic() poll.Topic { return m.caller.Topic() }

// Inspect queries Ceph or Kubernetes.
func (m *Manager) Inspect(ctx context.Context, component string) (*api.Inspection, error) {
	busy := m.busy[component]
	if busy == nil {
		return nil, api.NotFound.Errorf("cannot inspect %.40q: want ceph or kubernetes", component)
	}
	var host *api.Host
	err := m.store.View(ctx, func(tx *store.Tx) (err error) {
		host, err = coordinatorOf(component, store.Placement(tx), store.Hosts().Scan(tx))
		return err
	})
	if err != nil {
		return nil, err
	}
	select {
	case busy <- struct{}{}:
		defer func() { <-busy }()
	default:
		return nil, api.Busy.Errorf("cannot inspect %s: another inspection is in progress; try again in a minute",
			component)
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	files, err := m.caller.Call(ctx, host.ID, component)
	if err != nil {
		problem := api.Conflict.Errorf("cannot inspect %s on %s: %v", component, host.Name, err)
		problem.Hint = "run roost site status"
		return nil, problem
	}
	return &api.Inspection{Host: host.Name, Files: files}, nil
}

// coordinatorOf returns the host that can inspect a component.
func coordinatorOf(component string, p *api.Placement, hosts []*api.Host) (*api.Host, error) {
	role := p.Servers
	if component == api.Ceph {
		role = p.Managers
	}
	i := slices.IndexFunc(hosts, func(h *api.Host) bool { return h.Runs(component) && p.Coordinates(role, h.ID) })
	switch {
	case i < 0:
		return nil, api.Conflict.Errorf("cannot inspect %s: no host runs its control plane", component)
	case !hosts[i].IsCurrent():
		return nil, api.Conflict.Errorf("cannot inspect %s: %s runs Roost 0.4; update it first", component,
			hosts[i].Name)
	}
	return hosts[i], nil
}
