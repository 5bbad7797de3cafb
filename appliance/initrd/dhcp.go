package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv4/nclient4"
	"github.com/insomniacslk/dhcp/iana"
	"github.com/vishvananda/netlink"

	"roost/pxe/client6"
)

const (
	vendorClass   = "Roost"
	collectOffers = 4 * time.Second  // as in firmware; a proxy may reply later than the server
	carrierWait   = 30 * time.Second // autonegotiation of slow switches
	othersWait    = 5 * time.Second  // extra time for slower links after the first is up
	dhcpTimeout   = 60 * time.Second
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
			vendorClass, linkNames(links), int(dhcpTimeout.Seconds()))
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
	updates, done := make(chan netlink.LinkUpdate, 64), make(chan struct{})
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
	limit, found := time.After(carrierWait), false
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
			limit, found = time.After(othersWait), true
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

// leaseOn runs DISCOVER, OFFER, REQUEST, ACK on one interface.
func leaseOn(ctx context.Context, link *netlink.LinkAttrs) (*lease, error) {
	conn, err := nclient4.NewRawUDPConn(link.Name, 68)
	if err != nil {
		return nil, fmt.Errorf("cannot open a raw socket: %v", err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	x := &exchange{conn: conn, link: link}
	for wait := collectOffers; ; wait *= 2 {
		offer, boot, err := x.discover(wait)
		if err != nil {
			return nil, err
		}
		if offer == nil {
			continue // no address or no boot server was offered
		}
		ack, err := x.request(offer)
		if err != nil {
			return nil, err
		}
		if ack == nil {
			continue
		}
		return newLease(link, ack, boot)
	}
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

// exchange is a DHCP client on one interface.
type exchange struct {
	conn net.PacketConn
	link *netlink.LinkAttrs
}

func (x *exchange) options() []dhcpv4.Modifier {
	id := append([]byte{1}, x.link.HardwareAddr...) // as systemd-networkd with ClientIdentifier=mac
	options := []dhcpv4.Modifier{
		dhcpv4.WithBroadcast(true),
		dhcpv4.WithOption(dhcpv4.OptClassIdentifier(vendorClass)),
		dhcpv4.WithOption(dhcpv4.OptClientIdentifier(id)),
		dhcpv4.WithRequestedOptions(dhcpv4.OptionSubnetMask, dhcpv4.OptionRouter, dhcpv4.OptionBootfileName,
			dhcpv4.OptionClassIdentifier),
	}
	if runtime.GOARCH == "arm64" { // the server assumes amd64 unless it has seen the firmware on this NIC
		options = append(options, dhcpv4.WithOption(dhcpv4.OptClientArch(iana.EFI_ARM64)))
	}
	return options
}

// discover sends one DISCOVER and collects offers. It returns immediately if an offer has both an address and a boot
// server. Otherwise, after wait, it combines an address offer with the boot server from a proxyDHCP offer. It returns
// nil and "" if either is missing.
func (x *exchange) discover(wait time.Duration) (offer *dhcpv4.DHCPv4, boot string, err error) {
	d, err := dhcpv4.NewDiscovery(x.link.HardwareAddr, x.options()...)
	if err != nil {
		return nil, "", fmt.Errorf("cannot build a DHCP request: %v", err)
	}
	if err := x.send(d); err != nil {
		return nil, "", err
	}
	var proxy string
	err = x.receive(d.TransactionID, wait, func(p *dhcpv4.DHCPv4) bool {
		if p.MessageType() != dhcpv4.MessageTypeOffer {
			return false
		}
		base := bootServer(p)
		hasAddress := p.YourIPAddr != nil && !p.YourIPAddr.IsUnspecified()
		switch {
		case hasAddress && base != "":
			offer, boot = p, base
			return true
		case hasAddress && offer == nil:
			offer = p
		case base != "":
			proxy = base
		}
		return false
	})
	if boot == "" {
		boot = proxy
	}
	if err != nil || offer == nil || boot == "" {
		return nil, "", err
	}
	return offer, boot, nil
}

// bootServer returns the base URL from a reply that echoes the Roost vendor class.
func bootServer(p *dhcpv4.DHCPv4) string {
	if p.ClassIdentifier() != vendorClass {
		return ""
	}
	base, err := parseBase(p.BootFileNameOption())
	if err != nil {
		return ""
	}
	return base
}

func (x *exchange) request(offer *dhcpv4.DHCPv4) (*dhcpv4.DHCPv4, error) {
	r, err := dhcpv4.NewRequestFromOffer(offer, x.options()...)
	if err != nil {
		return nil, fmt.Errorf("cannot build a DHCP request: %v", err)
	}
	if err := x.send(r); err != nil {
		return nil, err
	}
	var ack *dhcpv4.DHCPv4
	err = x.receive(r.TransactionID, collectOffers, func(p *dhcpv4.DHCPv4) bool {
		if p.MessageType() == dhcpv4.MessageTypeAck && p.YourIPAddr != nil && !p.YourIPAddr.IsUnspecified() {
			ack = p
		}
		return ack != nil || p.MessageType() == dhcpv4.MessageTypeNak
	})
	return ack, err
}

func (x *exchange) send(p *dhcpv4.DHCPv4) error {
	_, err := x.conn.WriteTo(p.ToBytes(), &net.UDPAddr{IP: net.IPv4bcast, Port: 67})
	if err != nil {
		return fmt.Errorf("cannot send a DHCP request: %v", err)
	}
	return nil
}

// receive passes each reply for the transaction to accept, until accept returns true or wait has elapsed.
func (x *exchange) receive(id dhcpv4.TransactionID, wait time.Duration, accept func(*dhcpv4.DHCPv4) bool) error {
	if err := x.conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return fmt.Errorf("cannot wait for DHCP replies: %v", err)
	}
	buf := make([]byte, 4096)
	for {
		n, _, err := x.conn.ReadFrom(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("cannot receive DHCP replies: %v", err)
		}
		p, err := dhcpv4.FromBytes(bytes.Clone(buf[:n]))
		if err != nil || p.OpCode != dhcpv4.OpcodeBootReply || p.TransactionID != id ||
			!bytes.Equal(p.ClientHWAddr, x.link.HardwareAddr) {
			continue // unrelated packet
		}
		if accept(p) {
			return nil
		}
	}
}

func newLease(link *netlink.LinkAttrs, ack *dhcpv4.DHCPv4, boot string) (*lease, error) {
	mask := ack.SubnetMask()
	if mask == nil {
		mask = ack.YourIPAddr.DefaultMask()
	}
	l := &lease{nic: link.Name, mac: link.HardwareAddr, base: boot, address: net.IPNet{IP: ack.YourIPAddr, Mask: mask}}
	if routers := ack.Router(); len(routers) > 0 {
		l.gateway = routers[0]
	}
	return l, nil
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
