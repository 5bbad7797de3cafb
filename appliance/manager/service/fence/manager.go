package fence

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/store"
	"roost/images/sleep"
)

// Config configures a [Manager]. All fields are required.
type Config struct {
	Store     *store.Store
	Host, URL string // ID and URL of this controller
	Power     Power
	BMCs      BMCs
	Unlinked  func(netip.Addr) bool // reports whether an address of this controller has lost its link
	// Services returns the exclusive services that could move to another host, by host ID.
	Services func(*store.Tx) map[string][]string
	// Applied reports whether Ceph has blocklisted a fenced host, and Undone whether all consequences have ended.
	Applied, Undone func(*store.Tx, *api.Fence) bool
	Lock            func(context.Context, store.Actor, string, *api.AdminRequest) (*api.AdminResult, error)
	Handover        func(context.Context, store.Actor, *api.Handover) (*api.Handover, error)
	Log             *slog.Logger
}

// Manager writes the guard records and the fences of a site.
type Manager struct {
	Polls   *poll.Server[api.GuardStatus, api.GuardOrders]
	config  Config
	actions sync.WaitGroup

	mu         sync.Mutex // guards the fields below, and serializes the writes of records
	tracker    tracker
	handedOver time.Time // time of the last attempt
}

// Times between rounds.
const (
	busyInterval = 100 * time.Millisecond
	idleInterval = 2 * time.Second
)

const actor = "manager/fence"

// New returns a manager.
func New(config Config) *Manager {
	return &Manager{
		Polls: poll.NewServer[api.GuardStatus, api.GuardOrders](), config: config,
		tracker: tracker{hosts: map[string]*memory{}},
	}
}

// Topic returns the site's end of [api.GuardTopic].
func (m *Manager) Topic() poll.Topic {
	return poll.Topic{Name: api.GuardTopic, Serve: m.Polls.Serve, Reset: m.Polls.Reset}
}

// Run reconciles until ctx ends, which it must when this controller is no longer active.
func (m *Manager) Run(ctx context.Context) error {
	m.mu.Lock()
	clear(m.tracker.hosts)
	m.mu.Unlock()
	defer m.actions.Wait()
	for sleep.For(ctx, busyInterval) {
		busy, err := m.ensure(ctx)
		if err != nil && ctx.Err() == nil {
			m.config.Log.Warn("reconcile failed; retrying", "manager", "fence", "error", err)
		}
		if !busy || err != nil {
			select {
			case <-m.Polls.Changed():
			case <-time.After(sleep.AlignToSecond(time.Now(), idleInterval) - busyInterval):
			case <-ctx.Done():
			}
		}
	}
	return nil
}

// ensure runs one round, and reports whether a decision is imminent.
func (m *Manager) ensure(ctx context.Context) (busy bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	var s *site
	if err := m.config.Store.LeaseView(ctx, func(tx *store.Tx) error { s = m.read(tx); return nil }); err != nil {
		return false, err
	}
	s.checkLink(m.config.Unlinked)
	m.tracker.observe(s)
	for _, h := range s.hosts {
		if h.needsProbe() {
			m.Polls.Probe(h.ID)
		}
	}
	if err := m.commit(ctx, s); err != nil {
		return false, err
	}
	m.switchPower(ctx, s)
	m.handOver(ctx, s)
	for _, h := range s.hosts {
		if h.guard != nil {
			err = errors.Join(err, m.Polls.Publish(h.ID, s.orders(h)))
		}
		recent := func(t time.Time) bool { return s.now.Sub(t) < heldAfter }
		busy = busy || recent(h.missed) || recent(h.changing) || h.fence != nil && h.fence.State == api.FenceProven
	}
	return busy, err
}

// handOver makes a healthy controller the active one if this one has failed in part.
func (m *Manager) handOver(ctx context.Context, s *site) {
	successors := s.successors()
	if len(successors) == 0 || s.now.Sub(m.handedOver) < impairedAfter {
		return
	}
	m.handedOver = s.now
	m.actions.Go(func() {
		var err error
		for _, id := range successors { // a witness is refused
			_, err = m.config.Handover(ctx, store.Actor{Name: actor}, &api.Handover{Host: id})
			if err == nil || ctx.Err() != nil {
				return
			}
		}
		m.config.Log.Warn("cannot hand over to a healthy controller", "error", err)
	})
}

// change is the next state of a host's records.
type change struct {
	guard  *api.Guard
	fence  *api.Fence
	alarms []api.Condition
}

// commit stores the next records of all hosts, and updates s with them.
func (m *Manager) commit(ctx context.Context, s *site) error {
	var ids []string
	changes := map[string]change{}
	for _, id := range s.ids {
		h := s.hosts[id]
		g, f := s.step(h)
		if next := (change{g, f, conditions(h, g, f)}); !reflect.DeepEqual(next, change{h.guard, h.fence, h.alarms}) {
			ids = append(ids, id)
			changes[id] = next
		}
	}
	err := m.config.Store.Each(ctx, ids, func(tx *store.Tx, id string) error {
		return m.write(tx, s.hosts[id], changes[id])
	})
	if err != nil {
		return err
	}
	for id, next := range changes {
		h := s.hosts[id]
		m.recoverHost(ctx, h, next, s.date)
		h.guard = next.guard
		h.fence = next.fence
		h.alarms = next.alarms
	}
	return nil
}

func (m *Manager) write(tx *store.Tx, h *host, next change) error {
	if !reflect.DeepEqual(store.Guards().Get(tx, h.ID), h.guard) ||
		!reflect.DeepEqual(store.Fences().Get(tx, h.ID), h.fence) { // by a write whose confirmation was lost
		return errors.New("cannot decide on host " + h.Name + ": its records have changed")
	}
	switch {
	case reflect.DeepEqual(next.guard, h.guard):
	case next.guard == nil:
		store.Guards().Delete(tx, h.ID)
	default:
		store.Guards().Put(tx, next.guard)
	}
	switch {
	case reflect.DeepEqual(next.fence, h.fence):
	case next.fence == nil:
		store.Fences().Delete(tx, h.ID)
	default:
		store.Fences().Put(tx, next.fence)
	}
	tx.Reconcile("fence", "host/"+h.ID, next.alarms)
	audit := func(action string, details ...string) {
		tx.Audit(store.Actor{Name: actor}, action, "host/"+h.ID, strings.Join(details, "; "))
	}
	switch name := "name " + h.Name; {
	case next.fence.IsProven() && !h.fence.IsProven():
		audit("fence host", append([]string{name, next.fence.Reason}, m.config.BMCs.LastEvents(tx, h.ID)...)...)
	case next.fence == nil && h.fence.IsProven():
		audit("end fence of host", "name "+h.fence.Name)
	case next.fence != nil && next.fence.PowerOff && (h.fence == nil || !h.fence.PowerOff):
		if next.guard != nil && !next.guard.Silent {
			audit("power off failed host", name, next.fence.Reason)
		} else {
			audit("power off silent host", name)
		}
	case next.resets(h):
		audit("reset silent host", name)
	}
	return nil
}

func (c change) resets(h *host) bool {
	return c.guard != nil && c.guard.Reset && h.guard != nil && !h.guard.Reset
}

// locks reports whether a host is fenced too often, or has returned from a fence with the failure that caused it.
// Kubernetes and OpenStack would give it workloads again.
func (c change) locks(h *host, now time.Time) bool {
	g := c.guard
	if g == nil || h.guard == nil {
		return false
	}
	returned := c.fence.IsCleared() || now.Sub(g.Probation) < probation
	return len(g.Fenced) >= maxFences && !slices.EqualFunc(g.Fenced, h.guard.Fenced, time.Time.Equal) ||
		returned && h.guard.Failed == "" && g.Failed != "" && g.Failed == g.FencedFor
}

// recoverHost resets an idle host that remains silent, and locks one that keeps failing. It tries each once.
func (m *Manager) recoverHost(ctx context.Context, h *host, next change, now time.Time) {
	try := func(act func() error) {
		m.actions.Go(func() {
			if err := act(); err != nil {
				m.config.Log.Warn("cannot recover a host", "host", h.Name, "error", err)
			}
		})
	}
	if next.resets(h) {
		try(func() error { return m.config.Power.Reset(ctx, h.ID) })
	}
	if next.locks(h, now) {
		try(func() error {
			_, err := m.config.Lock(ctx, store.Actor{Name: actor}, h.ID, &api.AdminRequest{Force: true})
			return err
		})
	}
}
