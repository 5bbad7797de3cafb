package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"roost/pxe/client4"
	"roost/pxe/client6"
)

const (
	carrierWait = 30 * time.Second // autonegotiation of slow switches
	othersWait  = 5 * time.Second  // extra time for slower links after the first is up
	dhcpTimeout = 60 * time.Second
)

// acquireLease runs DHCPv4 and DHCPv6 on all Ethernet interfaces concurrently, and returns the first lease that has a
// boot server.
func (m *machine) acquireLease() (*lease, error) {
	links, err := m.bringUpLinks()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), dhcpTimeout)
	defer cancel()
	results := make(chan *lease, 2*len(links))
	var wg sync.WaitGroup
	try := func(link netlink.Link, acquire func(context.Context, *netlink.LinkAttrs) (*lease, error)) {
		l, err := acquire(ctx, link.Attrs())
		if err == nil {
			results <- l
			cancel()
		} else if ctx.Err() == nil {
			m.con.warn("%s: %v", link.Attrs().Name, err)
		}
	}
	for _, link := range links {
		wg.Go(func() { try(link, leaseOn) })
		wg.Go(func() { try(link, lease6On) })
	}
	wg.Wait()
	select {
	case l := <-results:
		return l, nil
	default:
		return nil, fmt.Errorf("cannot find a boot server: no DHCP reply of class %s on %s within %d s",
			client4.Class, linkNames(links), int(dhcpTimeout.Seconds()))
	}
}

func linkNames(links []netlink.Link) string {
	var names []string
	for _, l := range links {
		names = append(names, l.Attrs().Name)
	}
	return strings.Join(names, ", ")
}

// bringUpLinks brings up every Ethernet interface. It waits until one has a carrier, and then briefly for the others.
func (m *machine) bringUpLinks() ([]netlink.Link, error) {
	updates := make(chan netlink.LinkUpdate, 64)
	done := make(chan struct{})
	defer close(done)
	if err := netlink.LinkSubscribe(updates, done); err != nil {
		return nil, fmt.Errorf("cannot watch network interfaces: %v", err)
	}
	return m.awaitLinks(netlink.LinkList, updates, driverOf)
}

// awaitLinks rechecks the interfaces after each update.
func (m *machine) awaitLinks(
	list func() ([]netlink.Link, error), updates <-chan netlink.LinkUpdate, driver func(netlink.Link) string,
) ([]netlink.Link, error) {
	limit := time.After(carrierWait)
	found := false
	for {
		links, err := list()
		if err != nil {
			return nil, fmt.Errorf("cannot list network interfaces: %v", err)
		}
		var ready []netlink.Link
		others := false
		for _, l := range links {
			if !usable(l.Attrs()) {
				continue
			}
			if l.Attrs().Flags&net.FlagUp == 0 {
				if err := netlink.LinkSetUp(l); err != nil {
					m.con.warn("cannot bring up %s: %v", l.Attrs().Name, err)
				}
			}
			if l.Attrs().RawFlags&0x10000 != 0 { // IFF_LOWER_UP: carrier
				ready = append(ready, l)
			} else {
				others = true
			}
		}
		switch {
		case len(ready) > 0 && !others:
			return ready, nil
		case !found && slices.ContainsFunc(ready, func(l netlink.Link) bool { return !mayLeadToBMC(driver(l)) }):
			limit = time.After(othersWait)
			found = true
		}
		select {
		case <-updates:
		case <-time.After(time.Second):
			if m.network {
				m.loadForDevices() // a USB NIC appears some time after its controller
			}
		case <-limit:
			if len(ready) > 0 {
				return ready, nil
			}
			return nil, errors.New("cannot use the network: no interface has a link; check the cable, and that this image has a driver for the NIC")
		}
	}
}

func driverOf(l netlink.Link) string {
	target, _ := os.Readlink("/sys/class/net/" + l.Attrs().Name + "/device/driver") // a virtual link has none
	return path.Base(target)
}

// mayLeadToBMC reports whether BMCs emulate USB NICs for this driver. Such a NIC has a carrier at once, which must not
// shorten the wait for the real ones.
func mayLeadToBMC(driver string) bool { return strings.HasPrefix(driver, "cdc_") }

func usable(a *netlink.LinkAttrs) bool {
	return a.Flags&net.FlagLoopback == 0 && len(a.HardwareAddr) == 6 && !bytes.Equal(a.HardwareAddr, make([]byte, 6))
}

// leaseOn gets a DHCPv4 lease on one interface.
func leaseOn(ctx context.Context, link *netlink.LinkAttrs) (*lease, error) {
	l, err := client4.Acquire(ctx, net.Interface{Name: link.Name, HardwareAddr: link.HardwareAddr})
	if err != nil {
		return nil, err
	}
	return &lease{nic: link.Name, mac: link.HardwareAddr, address: l.Address, gateway: l.Gateway, base: l.URL}, nil
}

// lease6On is leaseOn for DHCPv6.
func lease6On(ctx context.Context, link *netlink.LinkAttrs) (*lease, error) {
	l, err := client6.Acquire(ctx, link)
	if err != nil {
		return nil, err
	}
	address := netlink.NewIPNet(l.Address.AsSlice())
	return &lease{nic: link.Name, mac: link.HardwareAddr, address: *address, base: l.URL(), ipv6: l}, nil
}

// configure puts the leased address and default route on the interface.
func (l *lease) configure() error {
	link, err := netlink.LinkByName(l.nic)
	if err != nil {
		return fmt.Errorf("cannot configure %s: %v", l.nic, err)
	}
	if l.ipv6 != nil {
		return l.ipv6.Configure(link)
	}
	if err := netlink.AddrReplace(link, &netlink.Addr{IPNet: &l.address}); err != nil {
		return fmt.Errorf("cannot set address %s on %s: %v", l.address.String(), l.nic, err)
	}
	if l.gateway == nil {
		return nil
	}
	if err := netlink.RouteReplace(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: l.gateway}); err != nil {
		return fmt.Errorf("cannot set the default route via %s: %v", l.gateway, err)
	}
	return nil
}
