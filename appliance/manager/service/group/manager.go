package group

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	reconcileInterval = 5 * time.Second
	statusLifetime    = 2*poll.Interval + 5*time.Second
	actor             = "manager/services"
)

// Config configures a [Manager]. All fields are required.
type Config struct {
	Store *store.Store
	// Restart restarts a host that cannot stop an instance, unless that endangers quorum or data.
	Restart func(ctx context.Context, by store.Actor, host string) error
	Halted  func(*store.Tx) bool // reports whether all instances must stop, as for a shutdown; may be nil
	Log     *slog.Logger
}

// Manager places the instances of the site's service groups.
type Manager struct {
	config  Config
	polls   *poll.Server[hostStatus, hostOrders]
	changed chan struct{}
	term    atomic.Pointer[term] // nil unless this controller is active
}

// term is one period as the active controller.
type term struct {
	epoch int64
	since time.Time
}

// New returns a manager.
func New(config Config) *Manager {
	return &Manager{config: config, polls: poll.NewServer[hostStatus, hostOrders](), changed: make(chan struct{}, 1)}
}

// Topic returns the site's end of [Topic].
func (m *Manager) Topic() poll.Topic {
	return poll.Topic{Name: Topic, Serve: m.polls.Serve, Reset: m.polls.Reset}
}

// Guarded returns, by host ID, the groups with an exclusive instance there that another host could take over.
func Guarded(tx *store.Tx) map[string][]string {
	out := map[string][]string{}
	for _, g := range store.ServiceGroups().Scan(tx) {
		for _, in := range g.Instances {
			if in.Guarded {
				out[in.Host] = append(out[in.Host], g.Name)
			}
		}
	}
	return out
}

// Run reconciles while this controller is active. Until the site has a group, it watches no hosts.
func (m *Manager) Run(ctx context.Context) error {
	var watches sync.WaitGroup
	defer watches.Wait()
	defer m.term.Store(nil)
	watch := func(every time.Duration, kinds ...string) {
		watches.Go(func() {
			m.config.Store.Follow(ctx, kinds, 50*time.Millisecond, every, func(context.Context) { signal(m.changed) })
		})
	}
	watch(time.Hour, "siteconfig", "placement", store.DataBackupKind)
	watchHosts := sync.OnceFunc(func() { watch(reconcileInterval, "service", "host", "guard", "fence") })
	for retry := (<-chan time.Time)(nil); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-m.changed:
		case <-m.polls.Changed():
		case <-retry:
		}
		used, err := m.reconcile(ctx)
		if used {
			watchHosts()
		}
		if err != nil && ctx.Err() == nil {
			m.config.Log.Warn("reconcile failed; retrying", "manager", "service groups", "error", err)
			retry = time.After(reconcileInterval)
		}
	}
}

// reconcile places all groups and publishes the orders. It reports whether the site has any.
func (m *Manager) reconcile(ctx context.Context) (used bool, err error) {
	if m.term.Load() == nil {
		active, err := m.config.Store.Active(ctx)
		if err != nil {
			return false, err
		}
		epoch := cmp.Or(active, &store.Active{}).Epoch
		m.term.Store(&term{epoch, time.Now()})
	}
	var f *facts
	var groups []*api.ServiceGroup
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		f = m.read(tx, m.term.Load())
		groups = placeAll(tx, f)
		return nil
	})
	if err != nil {
		return false, err
	}
	for _, n := range f.nodes {
		err = errors.Join(err, m.polls.Publish(n.ID, ordersOf(n.Host, groups)))
	}
	return len(groups) > 0, errors.Join(err, m.restartStuck(ctx, f, groups))
}

// read returns the facts.
func (m *Manager) read(tx *store.Tx, t *term) *facts {
	f := &facts{now: tx.Now(), epoch: t.epoch, early: time.Since(t.since) < statusLifetime, load: map[string]int{}}
	f.shutdown = tx.Shutdown() != nil || m.config.Halted != nil && m.config.Halted(tx)
	statuses := m.polls.Statuses()
	byID := map[string]*node{}
	f.awaitsData = store.AwaitsData(tx)
	for _, h := range store.Hosts().Scan(tx) {
		n := &node{Host: h}
		if s, ok := statuses[h.ID]; ok && s.BootID == h.BootID && time.Since(s.At) < statusLifetime {
			n.status = &s.Status
		}
		f.nodes = append(f.nodes, n)
		byID[h.ID] = n
	}
	for _, guard := range store.Guards().Scan(tx) {
		if n := byID[guard.Host]; n != nil {
			n.guard = *guard
		}
	}
	for _, fence := range store.Fences().Scan(tx) {
		if n := byID[fence.Host]; n != nil {
			n.fence = fence
		}
	}
	for _, g := range store.ServiceGroups().Scan(tx) {
		f.count(g, 1)
	}
	return f
}

func (f *facts) count(g *api.ServiceGroup, sign int) {
	for _, in := range g.Instances {
		f.load[in.Host] += sign
	}
}

func siteConfig(tx *store.Tx) *spec.SiteConfig {
	if last := store.SiteRevisions().Last(tx); last != nil {
		return last.Config
	}
	return &spec.SiteConfig{}
}

// placeAll writes the records that change, and returns all.
func placeAll(tx *store.Tx, f *facts) (groups []*api.ServiceGroup) {
	have := map[string]*api.ServiceGroup{}
	want := map[string]*spec.Service{}
	for name, s := range siteConfig(tx).Services {
		have[name] = &api.ServiceGroup{Name: name}
		want[name] = &s
	}
	if s := cloudSpec(tx, f); s != nil {
		have[spec.CloudGroup] = &api.ServiceGroup{Name: spec.CloudGroup}
		want[spec.CloudGroup] = s
	}
	for _, g := range store.ServiceGroups().Scan(tx) {
		have[g.Name] = g
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		next := place(have[name], want[name], f)
		f.count(have[name], -1)
		f.count(next, 1)
		write(tx, have[name], next)
		groups = append(groups, next)
	}
	return groups
}

// write stores a record if it has changed, and audits its new assignments.
func write(tx *store.Tx, have, next *api.ServiceGroup) {
	if same(have, next) {
		return
	}
	store.ServiceGroups().Put(tx, next)
	for _, in := range next.Instances {
		if in.Epoch > have.Epoch && next.Spec.Active != spec.AllHosts {
			tx.Audit(store.Actor{Name: actor}, "place service", "service/"+next.Name,
				fmt.Sprintf("instance %d on %s, epoch %d: %s", in.Index, in.HostName, in.Epoch, in.Choice))
		}
	}
}

func same(a, b *api.ServiceGroup) bool {
	x, _ := json.Marshal(a) // plain structs always marshal
	y, _ := json.Marshal(b)
	return bytes.Equal(x, y)
}

// restartStuck restarts the hosts that cannot give up an instance for which another host is waiting.
func (m *Manager) restartStuck(ctx context.Context, f *facts, groups []*api.ServiceGroup) (err error) {
	for _, g := range groups {
		for _, in := range g.Instances {
			n := f.node(in.Host)
			if in.State == api.InstanceStopping && in.Successor != "" && g.Spec != nil && !g.Stopped &&
				!f.shutdown && n.Restart == nil && n.statusOf(g.Name).Stuck != "" {
				err = errors.Join(err, m.config.Restart(ctx, store.Actor{Name: actor}, n.ID))
			}
		}
	}
	return err
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
