// Package service decides which hosts run the control planes of the site's components.
//
// [Manager] runs on the active controller and is the only writer of the placement. Pure functions choose each change
// from the placement and the hosts' reports, so an interrupted change is simply chosen again. [Agent] stores the
// placement on each host, where the components read it.
//
// A host that leaves the site has a departure in the placement, which the components act on. It is recorded in the
// transaction that forgets the host. A fenced host has an isolation there, which follows its fence.
//
// Promises: one change is made at a time; only one host may ever create the Ceph cluster; a host gets a further role
// only while it has committed its release; a restore does not bring an earlier placement back.
//
// Rejected: deriving a departure from a missing host record, because a restore removes records too, and the OSDs of
// those hosts must stay.
package service

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/manager/service/site"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Config configures a [Manager]. All fields are required.
type Config struct {
	Store *store.Store
	Host  string // ID of this controller
	URL   string // its API URL
	// Site returns the site's configuration of components.
	Site func(*store.Tx) *spec.Config
	// HasCephKeys reports whether the site has ever issued keys of Ceph, without which no cluster can exist.
	HasCephKeys func(*store.Tx) bool
	// HasCloudKeys reports whether it has ever issued secrets of OpenStack.
	HasCloudKeys func(*store.Tx) bool
	// Offered returns the MiB that Nova offers on a host, with a placement and the host's configuration.
	Offered func(*api.Host, *api.Placement, *spec.Config) int
	// Addresses returns the IP addresses that belong to a host alone.
	Addresses func(*store.Tx, *api.Host) []string
	// Removable returns an error if the quorum needs the vote of the host with the given ID.
	Removable func(ctx context.Context, host string) error
	// Remove removes a host from the site.
	Remove func(*store.Tx, store.Actor, *api.Host)
}

// Manager reconciles the placement.
type Manager struct {
	config Config
	polls  *poll.Server[progress, push]

	mu     sync.Mutex        // guards needed
	needed map[string]string // see facts.needed; replaced, never modified
}

// New returns a manager.
func New(config Config) *Manager {
	return &Manager{config: config, polls: poll.NewServer[progress, push]()}
}

func actor() store.Actor { return store.Actor{Name: "manager/service"} }

// Bootstrap records the first placement, unless one exists. It must precede the first request for keys of Ceph.
func (m *Manager) Bootstrap(ctx context.Context) error {
	return m.change(ctx, func(tx *store.Tx) bool { return store.Placement(tx).Revision == 0 && m.reconcile(tx) })
}

// Ensure makes the next change of the placement, if one is due.
func (m *Manager) Ensure(ctx context.Context) error {
	if err := m.checkQuorum(ctx); err != nil {
		return err
	}
	return m.change(ctx, m.reconcile)
}

// change runs write in a transaction if it has something to write.
func (m *Manager) change(ctx context.Context, write func(*store.Tx) bool) error {
	due := false
	run := func(tx *store.Tx) error { due = write(tx); return nil }
	if err := m.config.Store.View(ctx, run); err != nil || !due {
		return err
	}
	_, err := m.config.Store.Update(ctx, run)
	return err
}

// reconcile makes one change, and reports whether one was due.
func (m *Manager) reconcile(tx *store.Tx) bool {
	next := store.Placement(tx).Clone()
	f := m.facts(tx)
	if h := forgotten(next, f.Facts); h != nil {
		m.config.Remove(tx, actor(), h)
		return true
	}
	change := step(next, f)
	change = cmp.Or(change, m.reconcileAccounts(tx, next, f), edit{description: reconcilePeers(tx, next, f)})
	if change.description == "" {
		change = edit{description: retireShared(tx, next)}
	}
	if change.description == "" {
		change = stepReserves(next, m.memoryFacts(tx, next))
	}
	if change.description == "" && !next.CapOSDMemory {
		change = stepOSDCap(next, f.Hosts, store.Updates().Last(tx))
	}
	if change.description == "" {
		return false
	}
	if h := forgotten(next, f.Facts); h != nil { // it is drained
		next.Departure(h.ID).Addresses = m.config.Addresses(tx, h)
		exposeDrained(next, f, h)
		m.config.Remove(tx, actor(), h)
	}
	store.Placements().Put(tx, next)
	if !change.routine {
		tx.Audit(actor(), "change placement", "placement/site", change.description)
	}
	return true
}

// checkQuorum records which draining hosts the store's quorum still needs.
func (m *Manager) checkQuorum(ctx context.Context) error {
	var voters []string
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		for _, d := range store.Placement(tx).Departures {
			if d.State == api.Draining && store.Votes().Peek(tx, d.Host) != nil {
				voters = append(voters, d.Host)
			}
		}
		return nil
	})
	needed := map[string]string{}
	for _, id := range voters {
		if err := m.config.Removable(ctx, id); err != nil {
			needed[id] = err.Error()
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.needed = needed
	return err
}

// Operations returns the changes of components that are in progress or pending.
func (m *Manager) Operations(tx *store.Tx) []api.Operation {
	p := store.Placement(tx)
	f := m.facts(tx)
	return slices.Concat(operations(p, f), pendingRetirement(tx, p), pendingReserves(p, m.memoryFacts(tx, p)))
}

func (m *Manager) facts(tx *store.Tx) *facts {
	f := &facts{fences: store.Fences().Scan(tx), completed: m.polls.Statuses()}
	f.Facts = &site.Facts{
		Now: tx.Now(), Active: m.config.Host, URL: m.config.URL, Config: m.config.Site(tx),
		Hosts: store.Hosts().Scan(tx), Votes: store.Votes().Scan(tx), Configs: map[string]*spec.Config{},
	}
	for _, v := range f.Votes {
		f.Configs[v.Host] = store.Configs().Peek(tx, v.Host)
	}
	f.Configs[f.Active] = store.Configs().Peek(tx, f.Active)
	if f.Address(f.Active, spec.RoleManagement) != "" {
		for _, h := range f.Hosts {
			f.Configs[h.ID] = store.Configs().Peek(tx, h.ID)
		}
	}
	p := store.Placement(tx)
	for _, fence := range f.fences {
		f.Configs[fence.Host] = store.Configs().Peek(tx, fence.Host)
	}
	for _, i := range p.Isolations {
		f.Configs[i.Host] = store.Configs().Peek(tx, i.Host)
	}
	if g := store.ServiceGroups().Peek(tx, spec.CloudGroup); g != nil && len(g.Instances) > 0 {
		f.cloudOwner = g.Instances[0].Host
		f.cloudHeld = g.Stopped || g.Paused
		f.cloudFailures = g.Failures
	}
	if p.Revision == 0 || p.Founder != "" {
		f.CephKeys = m.config.HasCephKeys(tx)
	}
	u := store.Updates().Last(tx)
	f.Rollout = u != nil && u.State == api.Running
	if f.Rollout && u.Undone.Loses {
		f.undo = u.ID + u.Undone.FailedRestore
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	f.needed = m.needed
	return f
}
