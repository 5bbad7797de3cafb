package probe

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// peerProbe checks that other hosts on the same subnets respond. The controller selects the peers among the hosts that
// are reporting to it.
type peerProbe struct {
	probes  *Probes
	resolve func(gateway) error // makes the kernel resolve a neighbor
}

const peersTTL = 30 * time.Second // how long the list of peers is valid

// Report adds nothing. Probes takes part in the heartbeat only to receive its peers.
func (p *Probes) Report(context.Context, *api.Report) error { return nil }

// Apply stores the peers from the orders.
func (p *Probes) Apply(_ context.Context, orders *api.Orders) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.peers = orders.Peers
	p.peersUpdated = p.Now()
	return nil
}

// currentPeers returns the peers if orders arrived recently. Otherwise this host is the one that is cut off.
func (p *Probes) currentPeers() []api.Peer {
	p.mu.Lock()
	defer p.mu.Unlock()
	if since := p.Now().Sub(p.peersUpdated); since > peersTTL || since < 0 {
		return nil
	}
	return p.peers
}

func (l *peerProbe) check(_ context.Context, f *result) {
	t := tree(l.probes.Root)
	own := f.networks(t.links(l.probes.Contained))
	neighbors := t.text("proc/net/arp")
	for _, peer := range l.probes.currentPeers() {
		var unreachable []netip.Addr
		for _, text := range peer.Addresses {
			address, err := netip.ParseAddr(text)
			i := slices.IndexFunc(own, func(n network) bool { return n.Contains(address) })
			if err != nil || !address.Is4() || i < 0 {
				continue
			}
			to := gateway{own[i].link, address}
			switch stateOf(neighbors, to) {
			case "0x0": // resolution failed
				unreachable = append(unreachable, address)
			case "0x6":
				continue // a static entry, which resolving would replace
			}
			if err := l.resolve(to); err != nil {
				l.probes.Log.Debug("cannot resolve peer", "error", err)
			}
		}
		if len(unreachable) > 0 {
			f.add("peer-unreachable", part("peer/"+peer.Host), "cannot reach "+peer.Name+" at "+joined(unreachable))
		}
	}
}

// network is a subnet on an interface with carrier.
type network struct {
	netip.Prefix
	link string
}

// networks returns the subnets of the host's configured addresses.
func (f *result) networks(links []link) (out []network) {
	static := f.staticAddresses(slices.DeleteFunc(links, func(l link) bool { return !l.carrier }))
	for _, name := range slices.Sorted(maps.Keys(static)) {
		for _, prefix := range (&spec.Interface{Addresses: static[name]}).Prefixes() {
			out = append(out, network{prefix, name})
		}
	}
	return out
}
