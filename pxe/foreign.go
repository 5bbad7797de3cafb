package pxe

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"roost/images/sleep"
	"roost/pxe/dhcp"
)

// probeWait is how long to wait for offers from foreign servers. Servers that ping an address first take a second or
// more; dnsmasq takes three.
const probeWait = 5 * time.Second

// goneAfter is the number of unanswered probes after which a foreign server counts as gone. A single one may be lost,
// or meet a router that is restarting.
const goneAfter = 3

// presence tracks whether a link has a foreign server that assigns addresses.
type presence struct {
	remaining int // unanswered probes until the server counts as gone; 0 = there is none
}

// observe takes the result of a probe, and returns the authority that follows from it.
func (p *presence) observe(found []Foreign) dhcp.Authority {
	p.remaining = max(p.remaining-1, 0)
	if assignsAddresses(found) {
		p.remaining = goneAfter
	}
	if p.remaining > 0 {
		return dhcp.Shared
	}
	return dhcp.Authoritative
}

// assignsAddresses reports whether any of the servers is more than a proxy.
func assignsAddresses(found []Foreign) bool {
	return slices.ContainsFunc(found, func(f Foreign) bool { return f.Offered.IsValid() })
}

// probe checks for foreign DHCP servers at startup and then periodically. It probes more often while it finds none,
// because a router may start later than the site after a power cut.
func (a *service) probe(find func(context.Context, time.Duration) ([]Foreign, error)) error {
	var foreign presence
	for warned := false; a.awaitCarrier(); {
		found, err := find(a.ctx, probeWait)
		if err != nil {
			if !warned && a.ctx.Err() == nil {
				a.config.Log.Warn("cannot probe for foreign DHCP servers", "interface", a.iface.Name, "error", err)
			}
			warned = true
			sleep.For(a.ctx, watchEvery)
			continue
		}
		warned = false
		a.authority.Store(int32(foreign.observe(found)))
		a.reportForeign(found)
		pause := a.config.Probe
		if a.iface.Mode == Own && !assignsAddresses(found) {
			pause /= 5
		}
		sleep.For(a.ctx, pause)
	}
	return nil
}

// awaitCarrier waits until a probe can leave the interface. It returns false when the service ends.
func (a *service) awaitCarrier() bool {
	for a.ctx.Err() == nil {
		if iface, err := net.InterfaceByIndex(a.binding.index); err == nil && iface.Flags&net.FlagRunning != 0 {
			return true
		}
		sleep.For(a.ctx, watchEvery)
	}
	return false
}

func (a *service) probe4(ctx context.Context, wait time.Duration) ([]Foreign, error) {
	iface, err := net.InterfaceByName(a.iface.Name)
	if err != nil {
		return nil, err
	}
	return dhcp.Probe(ctx, iface, a.binding.address, a.config.Ports.DHCPClient, a.config.Ports.DHCP, wait)
}

// reportForeign records the result of a probe.
func (a *service) reportForeign(found []Foreign) {
	log := a.config.Log.With("interface", a.iface.Name)
	if a.iface.Mode == Proxy {
		if !assignsAddresses(found) {
			log.Warn("no DHCP server responds on this network, and proxy mode assigns no addresses")
		}
		return
	}
	a.setForeign(a.iface.Name, found)
	for _, f := range found {
		a.emit(Event{Kind: ForeignDHCP, Client: Client{Interface: a.iface.Name}, Foreign: f})
		log.Warn("a foreign DHCP server is on this network; machines may boot from it instead", "server",
			f.Server, "offers", f.Offered)
	}
}

// neighbor returns the MAC for an address from the kernel's neighbor table, or nil.
func neighbor(index int, address netip.Addr) net.HardwareAddr {
	list, err := netlink.NeighList(index, netlink.FAMILY_V4)
	if err != nil {
		return nil
	}
	for _, n := range list {
		if n.IP.Equal(address.AsSlice()) && len(n.HardwareAddr) == 6 {
			return n.HardwareAddr
		}
	}
	return nil
}
