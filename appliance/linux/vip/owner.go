package vip

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// Owner probes an address, which this host may have too, and returns the MAC address of another machine that answers
// for it. It takes 4 seconds if none does, and 2 to check one that does. It also returns nil if it cannot ask, because
// no working interface is in the subnet of the address.
//
// Probes of other machines are no answer, because switches that track addresses send them. Nor is that of a machine
// that also answers for an unrelated address of the subnet: with proxy ARP, a router may answer for all.
func Owner(ctx context.Context, address netip.Addr) net.HardwareAddr {
	n, mask := interfaceFor(address)
	if n == nil {
		return nil
	}
	return n.owner(ctx, address, mask)
}

// OwnerOn is [Owner] for a given interface, which needs no address.
func OwnerOn(ctx context.Context, name string, address netip.Prefix) net.HardwareAddr {
	all, _ := net.Interfaces()
	n := &nic{name: name}
	for _, i := range all {
		n.own = append(n.own, i.HardwareAddr)
		if i.Name == name {
			n.index = i.Index
			n.mac = i.HardwareAddr
		}
	}
	if len(n.mac) != 6 {
		return nil
	}
	return n.owner(ctx, address.Addr(), net.CIDRMask(address.Bits(), address.Addr().BitLen()))
}

func (n *nic) owner(ctx context.Context, address netip.Addr, mask net.IPMask) net.HardwareAddr {
	var proxies []string
	return n.ask(ctx, address, fullProbes, func(mac net.HardwareAddr) bool {
		if slices.Contains(proxies, mac.String()) {
			return false
		}
		same := func(other net.HardwareAddr) bool { return slices.Equal(mac, other) }
		if other := unrelated(address, mask); other == address || n.ask(ctx, other, quickProbes, same) == nil {
			return ctx.Err() == nil
		}
		proxies = append(proxies, mac.String())
		return false
	})
}

// unrelated returns another address of a subnet, which is unlikely to be on the same machine. It is adjacent only in
// the smallest subnets. A single address has none, and is returned unchanged.
func unrelated(address netip.Addr, mask net.IPMask) netip.Addr {
	b := address.AsSlice()
	b[len(b)-1] ^= 0x55 &^ mask[len(mask)-1]
	other, _ := netip.AddrFromSlice(b)
	return other
}

// ask probes an address, and returns the first machine that answers and is accepted, or nil.
func (n *nic) ask(
	ctx context.Context, address netip.Addr, probes int, accept func(net.HardwareAddr) bool,
) net.HardwareAddr {
	l, err := listen(n, address)
	if err != nil {
		return nil
	}
	defer l.close()
	tick := time.NewTicker(probeWait)
	defer tick.Stop()
	for sent := 0; sent <= probes; sent++ { // the last round only waits
		if sent < probes && l.sendProbe() != nil {
			return nil
		}
		for waiting := true; waiting; {
			select {
			case <-ctx.Done():
				return nil
			case c := <-l.claims:
				if !c.probe && accept(c.by) {
					return c.by
				}
			case <-tick.C:
				waiting = false
			}
		}
	}
	return nil
}

// interfaceFor returns the Ethernet interface that has an address, or else one in its subnet, or else nil. It also
// returns the mask of that subnet.
func interfaceFor(address netip.Addr) (found *nic, mask net.IPMask) {
	list, _ := addresses(nil)
	all, _ := net.Interfaces()
	var own []net.HardwareAddr
	for _, i := range all {
		own = append(own, i.HardwareAddr)
	}
	for _, i := range all {
		for _, a := range list {
			if a.LinkIndex == i.Index && len(i.HardwareAddr) == 6 && a.Contains(address.AsSlice()) &&
				(found == nil || a.IP.Equal(address.AsSlice())) {
				found = &nic{name: i.Name, index: i.Index, mac: i.HardwareAddr, own: own}
				mask = a.Mask
			}
		}
	}
	return found, mask
}
