package vip

import (
	"context"
	"net"
	"net/netip"
	"time"
)

// Owner probes an address, which this host may have too, and returns the MAC address of another machine that answers
// for it. It takes 4 seconds if none does. It also returns nil if it cannot ask, because no working interface is in
// the subnet of the address.
//
// Probes of other machines are no answer, because switches that track addresses send them.
func Owner(ctx context.Context, address netip.Addr) net.HardwareAddr {
	n := interfaceFor(address)
	if n == nil {
		return nil
	}
	l, err := listen(n, address)
	if err != nil {
		return nil
	}
	defer l.close()
	tick := time.NewTicker(probeWait)
	defer tick.Stop()
	for sent := 0; sent <= fullProbes; sent++ { // the last round only waits
		if sent < fullProbes && l.sendProbe() != nil {
			return nil
		}
		for waiting := true; waiting; {
			select {
			case <-ctx.Done():
				return nil
			case c := <-l.claims:
				if !c.probe {
					return c.by
				}
			case <-tick.C:
				waiting = false
			}
		}
	}
	return nil
}

// interfaceFor returns the Ethernet interface that has an address, or else one in its subnet, or else nil.
func interfaceFor(address netip.Addr) (found *nic) {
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
			}
		}
	}
	return found
}
