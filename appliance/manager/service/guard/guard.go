package guard

import (
	"cmp"
	"errors"
	"hash"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/guarded"
)

// Workloads are the guarded workloads of a host; [guarded.Registry] implements it.
type Workloads interface {
	List() ([]string, error)
	Freeze() error
	Thaw() error
	Kill() error
}

// Watchdog resets the host unless it is fed in time.
type Watchdog interface {
	// Feed starts or restarts the timer, and returns the longest time until the reset; 0 if that is not known yet.
	Feed() (time.Duration, error)
	// Stop stops the timer, if the guard has started it in this boot.
	Stop() error
}

// Config is the input of a guard.
type Config struct {
	Host   string          `json:"host"`
	Secret []byte          `json:"secret"`
	Orders api.GuardOrders `json:"orders"`
}

// Guard is the state machine of a host's guard. It is not safe for concurrent use.
type Guard struct {
	Workloads Workloads
	Watchdog  Watchdog
	Send      func(to netip.Addr, packet []byte) // sends to a voter; it must not block
	Now       func() time.Duration
	// Status is the result of the last step. A guard that restarts begins with that of its predecessor.
	Status api.GuardStatus

	config     Config
	host, boot id
	peers      []*peer
	voter      voter
	due        time.Duration // time of the next heartbeat
	thawed     bool          // nothing is frozen, not even by a predecessor
	resetAt    time.Duration // see resetDelay; 0 unless the lease is revoked
}

// peer is a host's state of one voter.
type peer struct {
	api.GuardPeer
	id         id
	mac        hash.Hash
	nonce      nonce
	answered   time.Duration                // send time of the heartbeat that got the nonce
	upUntil    map[netip.Addr]time.Duration // times by path
	leaseEnd   time.Duration
	refusalEnd time.Duration // time until which its last refusal counts
}

// Configure replaces the orders. The next step enforces them.
func (g *Guard) Configure(c Config) {
	known := g.peers
	g.config = c
	g.host = idOf(c.Host)
	g.boot = idOf(c.Orders.BootID)
	g.peers = nil
	g.due = 0
	for _, want := range c.Orders.Peers {
		p := &peer{id: idOf(want.Host), upUntil: map[netip.Addr]time.Duration{}}
		if i := slices.IndexFunc(known, func(k *peer) bool { return k.id == p.id }); i >= 0 {
			p = known[i]
		}
		p.GuardPeer = want
		p.mac = newMAC(want.Key)
		if len(want.Key) > 0 {
			g.peers = append(g.peers, p)
		}
	}
	if g.voter.process == 0 {
		g.voter.process = rand.Uint64() | 1
	}
	g.voter.configure(g.Now(), c.Secret, c.Orders.Voter)
}

// Receive handles a packet, and returns the answer to its sender, or nil.
func (g *Guard) Receive(b []byte) []byte {
	in, ok := parse(b)
	if !ok {
		return nil
	}
	if in.kind == heartbeat {
		return g.voter.answer(g.Now(), in, b)
	}
	i := slices.IndexFunc(g.peers, func(p *peer) bool { return p.id == in.voter })
	if i < 0 || in.boot != g.boot || !authentic(g.peers[i].mac, b) {
		return nil
	}
	p := g.peers[i]
	path := netip.AddrFrom16(in.path).Unmap()
	if in.sent > p.answered {
		p.nonce = in.nonce
		p.answered = in.sent
	}
	if in.kind != challenge {
		p.upUntil[path] = max(p.upUntil[path], in.sent+PathTimeout)
	}
	if in.kind == granted {
		p.leaseEnd = max(p.leaseEnd, in.sent+LeaseTime)
	}
	if in.kind == refused {
		p.refusalEnd = max(p.refusalEnd, in.sent+LeaseTime)
	}
	return nil
}

// Step sends the heartbeats that are due, enforces the lease, and updates the status. It must be called at least once
// per [Interval].
func (g *Guard) Step() error {
	now := g.Now()
	if now >= g.due {
		g.due = now + Interval - Interval/10 // the caller's timer may be early
		g.sendHeartbeats(now)
	}
	g.observePaths(now)
	isolated := len(g.Status.Answering) <= len(g.config.Orders.Peers)/2
	g.Status.Voter = g.voter.observe(now, isolated)
	if names, err := g.Workloads.List(); err == nil { // Freeze reports the same error
		g.Status.Pods = slices.ContainsFunc(names, func(n string) bool { return strings.HasPrefix(n, guarded.Pod) })
	}
	return g.enforce()
}

func (g *Guard) sendHeartbeats(now time.Duration) {
	for _, p := range g.peers {
		out := packet{kind: heartbeat, host: g.host, boot: g.boot, voter: p.id, sent: now, nonce: p.nonce}
		if p.id == g.host {
			g.Receive(g.Receive(out.seal(p.mac)))
		}
		for _, address := range slices.SortedFunc(maps.Keys(p.Addresses), netip.Addr.Compare) {
			out.path = address.As16()
			g.Send(address, out.seal(p.mac))
		}
	}
}

func (g *Guard) observePaths(now time.Duration) {
	up := map[string]bool{}
	g.Status.Paths = nil
	g.Status.Answering = nil
	for _, p := range g.peers {
		maps.DeleteFunc(p.upUntil, func(_ netip.Addr, until time.Duration) bool { return now >= until })
		if len(p.upUntil) > 0 {
			g.Status.Answering = append(g.Status.Answering, p.Host)
		}
		for address, network := range p.Addresses {
			up[network] = up[network] || p.upUntil[address] > 0
		}
	}
	for _, network := range slices.Sorted(maps.Keys(up)) {
		g.Status.Paths = append(g.Status.Paths, api.Path{Network: network, Up: up[network]})
	}
}

// majority reports whether a time is still ahead for a majority of a lease's voters.
func (g *Guard) majority(lease *api.Lease, end func(*peer) time.Duration) bool {
	count := 0
	now := g.Now()
	for _, p := range g.peers {
		if now < end(p) && slices.Contains(lease.Voters, p.Host) {
			count++
		}
	}
	return count > len(lease.Voters)/2
}

// holds reports whether a majority of a lease's voters have renewed it in time.
func (g *Guard) holds(lease *api.Lease) bool {
	return g.majority(lease, func(p *peer) time.Duration { return p.leaseEnd })
}

// resetDelay is how long a host with a revoked lease has to restart. Without its daemon or its disk, it cannot. It is
// short because a Ceph monitor with a stalled disk still accepts clients, and then blocks them. That can delay the
// blocklist entry, and so the workloads, until the reset.
const resetDelay = time.Minute

// needsReset reports whether a majority of the voters have refused the lease for resetDelay.
func (g *Guard) needsReset(lease *api.Lease) bool {
	if lease == nil || !g.majority(lease, func(p *peer) time.Duration { return p.refusalEnd }) {
		g.resetAt = 0
		return false
	}
	g.resetAt = cmp.Or(g.resetAt, g.Now()+resetDelay)
	return g.Now() >= g.resetAt
}

func (g *Guard) enforce() (err error) {
	orders := &g.config.Orders
	freeze := orders.Fenced || orders.Lease != nil && !g.holds(orders.Lease)
	if freeze && !g.Status.Frozen {
		g.Status.Freezes++
	}
	g.Status.Frozen = freeze
	if freeze {
		g.thawed = false
		if err := g.Workloads.Freeze(); err != nil {
			return err
		}
	} else if !g.thawed {
		err = g.Workloads.Thaw()
		g.thawed = err == nil
	}
	if orders.Fenced {
		err = g.Workloads.Kill()
	}
	if g.needsReset(orders.Lease) {
		return errors.Join(err, errors.New("the lease is revoked; the watchdog will reset this host"))
	}
	if orders.Lease == nil {
		g.Status.Lease = nil
		g.Status.Watchdog = ""
		return errors.Join(err, g.Watchdog.Stop())
	}
	timeout, failed := g.Watchdog.Feed()
	if failed != nil {
		g.Status.Lease = nil
		g.Status.Watchdog = failed.Error()
		return errors.Join(err, failed)
	}
	g.Status.Lease = &api.Lease{ID: orders.Lease.ID, WatchdogSeconds: int(timeout / time.Second)}
	g.Status.Watchdog = ""
	return err
}

// Close freezes the workloads of an armed host, and then stops the watchdog, which would turn a shutdown into a reset.
func (g *Guard) Close() error {
	if g.config.Orders.Lease != nil {
		if err := g.Workloads.Freeze(); err != nil {
			return err
		}
	}
	return g.Watchdog.Stop()
}
