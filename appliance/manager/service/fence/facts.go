package fence

import (
	"crypto/rand"
	"maps"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// site is the input of one round of decisions.
type site struct {
	now      time.Time // monotonic
	date     time.Time // date for records
	hosts    map[string]*host
	ids      []string      // IDs of the hosts, sorted
	voters   []string      // host IDs, sorted
	active   string        // host ID of this controller
	monitors api.Instances // monitors of Ceph
	config   *spec.Fencing
	newID    func() string

	// The only controller has lost its link. With one other live host, nothing else indicates a switch failure.
	unlinked bool

	braked    bool      // the storm brake is engaged
	countFrom time.Time // earlier silence does not count
}

// host is what the site has about one host.
type host struct {
	*api.Host // a stub if the host is forgotten
	*memory
	forgotten bool
	guard     *api.Guard // the stored records; may be nil
	fence     *api.Fence
	last      poll.Received[api.GuardStatus] // zero unless it is from the current boot
	peer      netip.Addr                     // a voter's address in the store's cluster

	services   bool // an exclusive service could move to another host, or Ceph could continue there
	volumes    bool // one of those services, or a VM, has its data in Ceph
	podsMove   bool // another host could run its pods
	bmc        bool // the host has a usable BMC, and the site may use it
	poweredOff bool // powered off by an operator
	applied    bool // the consequences of its fence are in effect
	undone     bool
}

// isFenced reports whether the host's current boot has a proven fence.
func (h *host) isFenced() bool { return h.fence.IsProven() && h.fence.BootID == h.BootID }

// needsCeph reports whether a guarded workload of the host blocks without Ceph.
func (h *host) needsCeph() bool { return h.volumes || h.last.Status.Pods && h.podsMove }

// isFresh reports whether the host's status is current.
func (s *site) isFresh(h *host) bool {
	return h != nil && s.now.Sub(h.last.At) < poll.Interval+2*time.Second
}

// read collects the facts. It does not change the manager's memory, except for its caches.
func (m *Manager) read(tx *store.Tx) *site {
	s := &site{now: time.Now(), date: tx.Now(), hosts: map[string]*host{}, newID: rand.Text}
	all := store.Hosts().Scan(tx)
	nodes := 0
	isNode := func(h *api.Host) bool { return h.Component(api.Kubernetes) != nil && h.Lock == nil }
	add := func(id string) *host {
		if s.hosts[id] == nil {
			h := &host{Host: store.Hosts().Peek(tx, id), memory: m.tracker.of(id)}
			if h.Host == nil {
				h.Host = &api.Host{ID: id}
				h.forgotten = true
			}
			s.hosts[id] = h
		}
		return s.hosts[id]
	}
	for _, h := range all {
		if isNode(h) {
			nodes++
		}
		if runsGuard(h) && len(all) > 1 {
			add(h.ID)
		}
	}
	for _, g := range store.Guards().Scan(tx) {
		add(g.Host).guard = g
	}
	for _, f := range store.Fences().Scan(tx) {
		h := add(f.Host)
		h.fence = f
		h.applied = m.config.Applied(tx, f)
		h.undone = m.config.Undone(tx, f)
	}
	if len(s.hosts) == 0 {
		return s
	}
	for _, v := range m.voters(tx) {
		s.voters = append(s.voters, v.Host)
		add(v.Host).peer, _ = netip.ParseAddr(v.Address())
	}
	s.ids = slices.Sorted(maps.Keys(s.hosts))
	s.config = settings(tx)
	s.active = m.config.Host
	var ceph *spec.Ceph
	if last := store.SiteRevisions().Last(tx); last != nil && last.Config.Ceph != nil {
		ceph = last.Config.Ceph
		s.monitors = store.Placement(tx).Monitors.Members()
	}
	statuses := m.Polls.Statuses()
	services := m.config.Services(tx)
	for id, h := range s.hosts {
		if last := statuses[id]; last.BootID == h.BootID && !h.forgotten {
			h.last = last
		}
		h.services = len(services[id]) > 0
		h.podsMove = nodes > 1 || nodes == 1 && !isNode(h.Host)
		h.volumes = slices.ContainsFunc(services[id], func(name string) bool {
			group := store.ServiceGroups().Peek(tx, name) // VMs have none
			return group == nil || group.Spec.Volume != ""
		})
		if ceph.AllowsSingleCopy() && h.Data != nil && h.Data.OSDs > 0 && h.Lock == nil { // all I/O waits for its fence
			h.services = true
			h.volumes = true
		}
		h.bmc = s.config.ByPower() && m.config.BMCs.Usable(tx, id)
		h.poweredOff = h.Restart != nil && h.Restart.Off || m.config.BMCs.PoweredOffByOperator(tx, id)
		h.cachePrefixes(store.Configs().Peek(tx, id))
	}
	return s
}

// checkLink observes the link of a controller that is the only voter.
func (s *site) checkLink(unlinked func(netip.Addr) bool) {
	s.unlinked = len(s.voters) == 1 && unlinked(s.hosts[s.voters[0]].peer)
}

func runsGuard(h *api.Host) bool { return h.Phase == api.InService }

func settings(tx *store.Tx) *spec.Fencing {
	if last := store.SiteRevisions().Last(tx); last != nil {
		return last.Config.Fencing
	}
	return nil
}

// voters returns the voters of the store. A site that has always had one controller has no record of it.
func (m *Manager) voters(tx *store.Tx) (list []*api.Member) {
	for _, v := range store.Votes().Scan(tx) {
		if v.State == api.Voter {
			list = append(list, v)
		}
	}
	if len(list) == 0 {
		list = append(list, &api.Member{Host: m.config.Host, Peer: m.config.URL})
	}
	return list
}

func (m *memory) cachePrefixes(c *spec.Config) {
	if c == nil || c.Revision == m.revision {
		return
	}
	m.revision = c.Revision
	m.prefixes = nil
	for _, i := range c.Flat().Interfaces {
		m.prefixes = append(m.prefixes, i.Prefixes()...)
	}
}

// addresses returns the host's own addresses. It may have applied a configuration without reporting that.
func (h *host) addresses() []string {
	list := slices.Clone(h.Addresses)
	for _, p := range h.prefixes {
		list = append(list, p.Addr().String())
	}
	slices.Sort(list)
	return slices.Compact(list)
}
