package probe

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// peers looks whether other hosts of the site answer that are in the same networks. The site names those that it
// hears from itself.
type peers struct {
	probes *Probes
	want   func(gateway) error // has the kernel look for a neighbour
}

const peersKnown = 30 * time.Second // after the site named them

// Report is that of the part of the host by which the site names peers.
func (p *Probes) Report(context.Context, *api.Report) error { return nil }

// Apply takes over the peers that the site names.
func (p *Probes) Apply(_ context.Context, orders *api.Orders) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.peers, p.named = orders.Peers, p.Now()
	return nil
}

// near returns the peers, if the site was heard a moment ago: else this host is what is cut off.
func (p *Probes) near() []api.Peer {
	p.mu.Lock()
	defer p.mu.Unlock()
	if since := p.Now().Sub(p.named); since > peersKnown || since < 0 {
		return nil
	}
	return p.peers
}

func (l *peers) find(_ context.Context, f *finds) {
	t := tree(l.probes.Root)
	own, neighbours := f.networks(t.links(l.probes.Contained)), t.text("proc/net/arp")
	for _, peer := range l.probes.near() {
		var silent []netip.Addr
		for _, text := range peer.Addresses {
			address, err := netip.ParseAddr(text)
			i := slices.IndexFunc(own, func(n network) bool { return n.Contains(address) })
			if err != nil || !address.Is4() || i < 0 {
				continue
			}
			to := gateway{own[i].link, address}
			switch stateOf(neighbours, to) {
			case "0x0": // the kernel looked for it in vain
				silent = append(silent, address)
			case "0x6":
				continue // somebody wrote it there, and the kernel would forget it
			}
			if err := l.want(to); err != nil {
				l.probes.Log.Debug("cannot have a host looked for", "error", err)
			}
		}
		if len(silent) > 0 {
			f.add("peer-unreachable", part("peer/"+peer.Host), "it does not reach "+peer.Name+" at "+joined(silent))
		}
	}
}

// network is one that an interface with a signal leads to.
type network struct {
	netip.Prefix
	link string
}

// networks returns those of the addresses that this host is configured to have.
func (f *finds) networks(links []link) (out []network) {
	for _, w := range f.config.Interfaces {
		for _, l := range links {
			if !l.signal || !strings.EqualFold(w.MAC, l.mac) {
				continue
			}
			for _, a := range w.Addresses {
				if prefix, err := netip.ParsePrefix(a); err == nil {
					out = append(out, network{prefix, l.name})
				}
			}
		}
	}
	return out
}
