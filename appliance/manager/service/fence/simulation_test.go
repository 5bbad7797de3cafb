package fence

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/manager/service/guard"
	"roost/appliance/spec"
)

const simulationStep = 100 * time.Millisecond

// world simulates five hosts on two networks, with the real guards and the real decisions. Hosts 0 to 2 vote.
type world struct {
	random   *rand.Rand
	now      time.Duration
	machines []*machine
	packets  []datagram
	cut      map[[3]int]bool // from, to, network
	loss     float64
	delay    time.Duration // at most

	voters   []string
	monitors api.Instances // on the second network
	leader   int           // -1: none
	unlinked bool          // the only voter has lost its link
	tracker  tracker
	config   *spec.Fencing
	ids      int
	haste    time.Duration // how much faster the site's clock runs; safety must not depend on it
	cheat    time.Duration // taken from the time of each revocation

	violation error
	proofs    map[api.Proof]int
	alarms    map[string]api.Condition
}

type datagram struct {
	due               time.Duration
	from, to, network int
	data              []byte
}

// machine is a host with one guarded workload.
type machine struct {
	w         *world
	n, boots  int
	rate      float64 // of its clock and its watchdog
	booted    time.Duration
	off       bool
	frozen    bool
	hangs     time.Duration // until then, its guard does nothing
	stuck     bool          // its guard cannot freeze
	resetAt   time.Duration // by its own clock; 0: the watchdog is stopped
	guard     *guard.Guard
	orders    api.GuardOrders
	trial     bool
	filtered  bool // a firewall drops its heartbeats
	stalled   bool // its daemon sends no requests
	record    host // the site's side
	bmcBroken bool

	diskFailed bool
	locked     bool          // by the site
	post       time.Duration // if not 0, it counts as off until then, and boots
	powerOffs  int           // by the site
}

func (m *machine) clock() time.Duration    { return time.Duration(float64(m.w.now-m.booted) * m.rate) }
func (m *machine) bootID() string          { return fmt.Sprint("boot-", m.boots) }
func (m *machine) List() ([]string, error) { return nil, nil }
func (m *machine) Thaw() error             { m.frozen = false; return nil }
func (m *machine) Kill() error             { return nil }
func (m *machine) Stop() error             { m.resetAt = 0; return nil }

func (m *machine) Freeze() error {
	if m.stuck {
		return fmt.Errorf("stuck")
	}
	m.frozen = true
	return nil
}

func (m *machine) Feed() (time.Duration, error) {
	m.resetAt = m.clock() + 10*time.Second
	return 10 * time.Second, nil
}

func (m *machine) boot() {
	m.boots++
	m.post = 0
	m.booted = m.w.now
	m.off = false
	m.frozen = false
	m.hangs = 0
	m.stuck = false
	m.resetAt = 0
	m.orders = api.GuardOrders{Voter: m.orders.Voter}
	m.startGuard(api.GuardStatus{})
}

func (m *machine) startGuard(status api.GuardStatus) {
	m.guard = &guard.Guard{Workloads: m, Watchdog: m, Now: m.clock, Status: status}
	m.guard.Send = func(to netip.Addr, b []byte) {
		m.w.send(datagram{from: m.n, to: int(to.As4()[3]), network: int(to.As4()[2]), data: b})
	}
	m.configure()
}

func (m *machine) configure() {
	m.guard.Configure(guard.Config{Host: m.record.ID, Secret: []byte(m.record.ID), Orders: m.orders})
}

// newWorld returns a site in which all hosts are armed.
func newWorld(seed uint64) *world {
	w := &world{
		random: rand.New(rand.NewPCG(seed, 0)), cut: map[[3]int]bool{}, voters: []string{"h0", "h1", "h2"}, leader: -1,
		haste: 1, proofs: map[api.Proof]int{}, alarms: map[string]api.Condition{},
	}
	for n := range 5 {
		m := &machine{w: w, n: n, rate: 0.98 + 0.04*float64(w.random.IntN(2))}
		id := fmt.Sprint("h", n)
		m.record = host{
			Host:     &api.Host{ID: id, Name: id, Phase: api.InService},
			services: true, applied: true, undone: true,
		}
		m.boot()
		w.machines = append(w.machines, m)
	}
	w.run(5 * time.Second)
	clear(w.alarms)
	return w
}

func (w *world) send(d datagram) {
	if !w.cut[[3]int{d.from, d.to, d.network}] && !w.machines[d.from].filtered && w.random.Float64() >= w.loss {
		d.due = w.now + time.Duration(w.random.Float64()*float64(w.delay))
		w.packets = append(w.packets, d)
	}
}

// cable cuts or restores the given networks of a host.
func (w *world) cable(n int, cut bool, networks ...int) {
	for other := range w.machines {
		for _, network := range networks {
			w.cut[[3]int{n, other, network}] = cut
			w.cut[[3]int{other, n, network}] = cut
		}
	}
}

func (w *world) connected(a, b int) bool {
	works := func(network int) bool { return !w.cut[[3]int{a, b, network}] && !w.cut[[3]int{b, a, network}] }
	return !w.machines[a].off && !w.machines[b].off && (a == b || works(0) || works(1))
}

func (w *world) hasQuorum(n int) bool {
	reached := 0
	for _, m := range w.machines {
		if slices.Contains(w.voters, m.record.ID) && w.connected(n, m.n) {
			reached++
		}
	}
	return reached > len(w.voters)/2
}

func (w *world) run(d time.Duration) {
	for end := w.now + d; w.now < end; w.now += simulationStep {
		w.runGuards()
		if w.leader < 0 || !w.hasQuorum(w.leader) {
			w.elect()
		}
		if w.leader >= 0 {
			w.runSite()
		}
		for _, m := range w.machines {
			if f := m.record.fence; f.IsProven() && f.BootID == m.bootID() && !m.off && !m.frozen {
				w.violation = fmt.Errorf("at %v, %s works although %s", w.now, f.Name, f.Reason)
			}
		}
	}
}

// until runs until done, and returns the time that took. It gives up after 15 minutes.
func (w *world) until(done func() bool) time.Duration {
	start := w.now
	for !done() && w.now-start < 15*time.Minute {
		w.run(simulationStep)
	}
	return w.now - start
}

func (w *world) runGuards() {
	for _, m := range w.machines {
		if !m.off && m.resetAt != 0 && m.clock() >= m.resetAt || m.post != 0 && w.now >= m.post {
			m.boot()
		}
		if !m.off && w.now >= m.hangs {
			m.guard.Step()
		}
	}
	packets := w.packets
	w.packets = nil
	for _, d := range packets {
		if to := w.machines[d.to]; d.due > w.now || w.now < to.hangs {
			w.packets = append(w.packets, d)
		} else if to.off {
			continue
		} else if answer := to.guard.Receive(d.data); answer != nil {
			w.send(datagram{from: d.to, to: d.from, network: d.network, data: answer})
		}
	}
}

func (w *world) elect() {
	w.activate(slices.IndexFunc(w.machines, func(m *machine) bool {
		return slices.Contains(w.voters, m.record.ID) && w.hasQuorum(m.n)
	}))
}

// activate starts a new active controller, which has only the stored records.
func (w *world) activate(n int) {
	w.leader = n
	w.tracker = tracker{hosts: map[string]*memory{}}
	for _, m := range w.machines {
		m.record.last = poll.Received[api.GuardStatus]{}
		m.record.memory = w.tracker.of(m.record.ID)
		for network := range 2 {
			prefix := netip.MustParsePrefix(fmt.Sprintf("10.0.%d.%d/24", network, m.n))
			m.record.prefixes = append(m.record.prefixes, prefix)
		}
	}
}

func (w *world) site() *site {
	now := time.Unix(1e9, 0).Add(w.now * w.haste)
	s := &site{now: now, date: now, hosts: map[string]*host{}, voters: w.voters, config: w.config}
	s.active = fmt.Sprint("h", w.leader)
	s.monitors = w.monitors
	s.newID = func() string { w.ids++; return fmt.Sprint(w.ids) }
	for _, m := range w.machines {
		s.hosts[m.record.ID] = &m.record
	}
	s.ids = slices.Sorted(maps.Keys(s.hosts))
	s.checkLink(func(netip.Addr) bool { return w.unlinked })
	return s
}

func (w *world) runSite() {
	s := w.site()
	reaches := func(m *machine) bool {
		return w.connected(w.leader, m.n) && !m.stalled && w.random.Float64() >= w.loss
	}
	for _, m := range w.machines {
		if h := &m.record; reaches(m) {
			h.BootID = m.bootID()
			h.LastSeen = s.date
			h.last = poll.Received[api.GuardStatus]{BootID: h.BootID, At: s.now, Status: m.guard.Status}
			h.last.Status.Secret = []byte(h.ID)
			h.last.Status.Trial = m.trial
			m.probe(&h.last.Status)
		}
	}
	w.tracker.observe(s)
	for _, m := range w.machines {
		h := &m.record
		g, f := s.step(h)
		if f.IsProven() && !h.fence.IsProven() {
			w.proofs[f.Proof]++
		}
		for _, c := range conditions(h, g, f) {
			w.alarms[c.Kind] = c
		}
		if (change{guard: g, fence: f}).locks(h, s.date) {
			m.locked = true
		}
		h.guard = g
		h.fence = f
	}
	if h, on := s.nextPowerAction(); h != nil {
		w.machines[slices.Index(s.ids, h.ID)].switchPower(s.now, on)
	}
	for _, m := range w.machines {
		if m.record.guard != nil && reaches(m) {
			m.receive(s.orders(&m.record))
		}
	}
	if next := s.successors(); len(next) > 0 {
		w.activate(slices.Index(s.ids, next[0]))
	}
}

func (m *machine) probe(status *api.GuardStatus) {
	status.DiskFailed = m.diskFailed && m.orders.ProbeDisk
	status.Monitors = map[string]bool{}
	for _, to := range m.w.machines {
		if m.orders.Monitors[to.record.ID] != "" {
			status.Monitors[to.record.ID] = !to.off && !m.w.cut[[3]int{m.n, to.n, 1}] && !m.w.cut[[3]int{to.n, m.n, 1}]
		}
	}
}

func (m *machine) switchPower(now time.Time, on bool) {
	p := &m.record.power
	*p = (powerState{fence: m.record.fence.ID, ended: now})
	switch {
	case m.bmcBroken:
		p.failure = "its BMC does not respond"
	case !on:
		p.off = true
		m.off = true
		m.post = 0
		m.powerOffs++
		if m.n == m.w.leader && !m.record.guard.Silent {
			m.w.violation = fmt.Errorf("at %v, the active controller powered itself off", m.w.now)
		}
	case m.off:
		m.boot()
		fallthrough
	default:
		p.on = true
	}
}

func (m *machine) receive(orders api.GuardOrders) {
	if m.diskFailed { // it cannot store them
		orders.Voter = m.orders.Voter
	} else if orders.Voter != nil {
		for id, r := range orders.Voter.Revocations {
			r.Wait -= m.w.cheat
			orders.Voter.Revocations[id] = r
		}
	}
	if next := merge(m.orders, orders, m.bootID()); next.Fenced {
		m.boot()
	} else if !reflect.DeepEqual(next, m.orders) {
		m.orders = next
		m.configure()
	}
}
