package member

import (
	"errors"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"roost/appliance/store"
)

// A voter in another subnet, usually a witness, may be far away. etcd's timers cannot change while it runs, so a member
// reopens its store when the first such voter appears. It returns to the short timers at a start without one.

// ErrRemoteVoter means that the member must reopen its store with the timers for a WAN.
var ErrRemoteVoter = errors.New("a voter is behind a router")

// leaderDelay is how long the leader lets the other members reopen their stores first, so that the quorum remains.
const leaderDelay = 15 * time.Second

// RemoteVoters returns the peer URLs of the voters behind a router. A new member assumes that all others vote.
func (n *Node) RemoteVoters(m *Membership) []string {
	id, others, _ := store.MemberIn(n.Dir) // opening the store reports the error
	if id == "" {
		others = m.Join
	}
	return routed(m.URL, slices.Sorted(maps.Values(others)), n.machine().Prefixes())
}

// routed returns the peer URLs that are in none of a host's subnets. It returns none while the host does not have the
// address of its own peer URL, as when that link is down.
func routed(own string, others []string, prefixes []netip.Prefix) []string {
	if !slices.ContainsFunc(prefixes, func(p netip.Prefix) bool { return p.Addr() == addressOf(own) }) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(others), func(other string) bool {
		address := addressOf(other)
		return !address.IsValid() || slices.ContainsFunc(prefixes, func(p netip.Prefix) bool {
			if p.Bits() == 128 { // an address from DHCPv6 has no prefix
				p = netip.PrefixFrom(p.Addr(), 64)
			}
			return p.Contains(address)
		})
	})
}

// addressOf returns the IP address in a peer URL. It is invalid if the URL has none.
func addressOf(peerURL string) (address netip.Addr) {
	if u, err := url.Parse(peerURL); err == nil {
		address, _ = netip.ParseAddr(u.Hostname())
	}
	return address
}

// needsWANTimers reports whether the member should reopen its store now.
func (w *AddressWatch) needsWANTimers() bool {
	if w.membership == nil || w.store.HasWANTimers() || len(w.node.RemoteVoters(w.membership)) == 0 {
		w.lastLocal = time.Now()
		return false
	}
	return !w.store.IsLeader() || time.Since(w.lastLocal) >= leaderDelay
}
