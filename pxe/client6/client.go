// Package client6 is the DHCPv6 client with which a booting machine gets its address and finds the boot server.
//
// Promises: it accepts only a Roost boot server, needs no router advertisement, and returns as soon as its context
// ends, so it can run beside DHCPv4 without delaying that.
//
// Rejected: nclient6 of github.com/insomniacslk/dhcp, which fails while the link-local address is still tentative.
package client6

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"runtime"
	"slices"
	"syscall"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// class is the user class that the client sends and the boot server echoes.
const class = "Roost"

// Lease is an address from a boot server.
type Lease struct {
	Address netip.Addr
	Server  netip.AddrPort // its HTTP server, which is on-link
}

// URL returns the base URL of the boot server.
func (l *Lease) URL() string { return "http://" + l.Server.String() }

// Configure adds the address to a link, with a route to the boot server. The route sets the source address, because
// the server would refuse one from SLAAC. The server has already checked for duplicates.
func (l *Lease) Configure(link netlink.Link) error {
	own := netlink.NewIPNet(l.Address.AsSlice())
	if err := netlink.AddrReplace(link, &netlink.Addr{IPNet: own, Flags: unix.IFA_F_NODAD}); err != nil {
		return fmt.Errorf("cannot set address %s on %s: %w", l.Address, link.Attrs().Name, err)
	}
	route := netlink.Route{LinkIndex: link.Attrs().Index, Dst: netlink.NewIPNet(l.Server.Addr().AsSlice()), Src: own.IP}
	if err := netlink.RouteReplace(&route); err != nil {
		return fmt.Errorf("cannot set the route to %s: %w", l.Server.Addr(), err)
	}
	return nil
}

// Acquire repeats SOLICIT and REQUEST on a link that is up, until it has a lease or ctx ends.
func Acquire(ctx context.Context, link *netlink.LinkAttrs) (*Lease, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (failed error) {
		err := c.Control(func(fd uintptr) { failed = unix.BindToDevice(int(fd), link.Name) })
		return errors.Join(err, failed)
	}}
	conn, err := config.ListenPacket(ctx, "udp6", fmt.Sprintf("[::]:%d", dhcpv6.DefaultClientPort))
	if err != nil {
		return nil, fmt.Errorf("cannot open a DHCPv6 socket: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	for wait := time.Second; ; wait = min(wait+time.Second/2, 8*time.Second) {
		l, err := attempt(conn, link.HardwareAddr, wait)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return l, err
		}
	}
}

func optionsOf(mac net.HardwareAddr) []dhcpv6.Modifier {
	options := []dhcpv6.Modifier{
		dhcpv6.WithClientID(&dhcpv6.DUIDLL{HWType: iana.HWTypeEthernet, LinkLayerAddr: mac}),
		dhcpv6.WithUserClass([]byte(class)),
		dhcpv6.WithRequestedOptions(dhcpv6.OptionBootfileURL),
	}
	if runtime.GOARCH == "arm64" { // the server assumes amd64 unless it has seen the firmware on this NIC
		options = append(options, dhcpv6.WithArchType(iana.EFI_ARM64))
	}
	return options
}

func attempt(conn net.PacketConn, mac net.HardwareAddr, wait time.Duration) (*Lease, error) {
	options := optionsOf(mac)
	m, err := dhcpv6.NewSolicit(mac, options...)
	if err == nil {
		m, err = exchange(conn, m, dhcpv6.MessageTypeAdvertise, wait)
	}
	if err == nil {
		m, err = dhcpv6.NewRequestFromAdvertise(m, options...)
	}
	if err == nil {
		m, err = exchange(conn, m, dhcpv6.MessageTypeReply, wait)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot get a DHCPv6 lease: %w", err)
	}
	return leaseOf(m), nil
}

// exchange sends m, and returns the first response of the wanted type that has a lease.
func exchange(
	conn net.PacketConn, m *dhcpv6.Message, want dhcpv6.MessageType, wait time.Duration,
) (*dhcpv6.Message, error) {
	// Sending fails until the link has a usable link-local address, which counts as a lost packet.
	servers := &net.UDPAddr{IP: dhcpv6.AllDHCPRelayAgentsAndServers, Port: dhcpv6.DefaultServerPort}
	_, _ = conn.WriteTo(m.ToBytes(), servers)
	if err := conn.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return nil, err
	}
	for buffer := make([]byte, 1500); ; {
		n, _, err := conn.ReadFrom(buffer)
		if err != nil {
			return nil, err
		}
		got, err := dhcpv6.MessageFromBytes(buffer[:n])
		if err == nil && got.TransactionID == m.TransactionID && got.MessageType == want && leaseOf(got) != nil {
			return got, nil
		}
	}
}

// leaseOf returns the lease in a response of a Roost boot server, or nil.
func leaseOf(m *dhcpv6.Message) *Lease {
	echoed := slices.ContainsFunc(m.Options.UserClasses(), func(b []byte) bool { return string(b) == class })
	ia := m.Options.OneIANA()
	u, err := url.Parse(m.Options.BootFileURL())
	if !echoed || ia == nil || ia.Options.OneAddress() == nil || err != nil || u.Scheme != "http" {
		return nil
	}
	address, _ := netip.AddrFromSlice(ia.Options.OneAddress().IPv6Addr)
	server, _ := netip.ParseAddrPort(u.Host)
	if !global(address) || !global(server.Addr()) {
		return nil
	}
	return &Lease{Address: address, Server: server}
}

func global(a netip.Addr) bool { return a.Unmap().Is6() && a.IsGlobalUnicast() && a.Zone() == "" }
