package pxe

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"

	"roost/images/sleep"
	"roost/pxe/dhcp"
)

// probeWait is how long to wait for offers from foreign servers. Servers that ping an address first take a second or
// more; dnsmasq takes three.
const probeWait = 5 * time.Second

// probe checks for foreign DHCP servers at startup and then periodically.
func (a *service) probe(find func(context.Context, time.Duration) ([]Foreign, error)) error {
	for {
		if found, err := find(a.ctx, probeWait); err == nil {
			a.reportForeign(found)
		} else if a.ctx.Err() == nil {
			a.config.Log.Warn("cannot probe for foreign DHCP servers", "interface", a.iface.Name, "error", err)
		}
		if !sleep.For(a.ctx, a.config.Probe) {
			return nil
		}
	}
}

func (a *service) probe4(ctx context.Context, wait time.Duration) ([]Foreign, error) {
	iface, err := net.InterfaceByName(a.iface.Name)
	if err != nil {
		return nil, err
	}
	return dhcp.Probe(ctx, iface, a.binding.address, a.config.Ports.DHCPClient, a.config.Ports.DHCP, wait)
}

// reportForeign records the result of a probe, and adapts the server's authority.
func (a *service) reportForeign(found []Foreign) {
	log := a.config.Log.With("interface", a.iface.Name)
	servers := 0
	for _, f := range found {
		if f.Offered.IsValid() {
			servers++
		}
		if a.iface.Mode != Own {
			continue
		}
		a.emit(Event{Kind: ForeignDHCP, Client: Client{Interface: a.iface.Name}, Foreign: f})
		log.Warn("a foreign DHCP server is on this network; machines may boot from it instead", "server",
			f.Server, "offers", f.Offered)
	}
	if a.iface.Mode == Proxy {
		if servers == 0 {
			log.Warn("no DHCP server responds on this network, and proxy mode assigns no addresses")
		}
		return
	}
	a.setForeign(a.iface.Name, found)
	authority := dhcp.Authoritative
	if servers > 0 {
		authority = dhcp.Shared
		if a.iface.Foreign == Refuse {
			authority = dhcp.KnownOnly
			log.Warn("no addresses are offered to new machines while the foreign DHCP server is present")
		}
	}
	a.authority.Store(int32(authority))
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
