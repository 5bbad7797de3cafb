// Package client4 is the DHCPv4 client with which a booting machine gets its address and finds the boot server.
// A running host uses it to renew the lease of a static address.
//
// Promises: it boots only from a Roost server, which may be a proxy beside another DHCP server; it configures
// nothing, and uses a raw socket, so it can run beside another client.
package client4

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"os"
	"runtime"
	"strings"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv4/nclient4"
	"github.com/insomniacslk/dhcp/iana"
)

// Class is the vendor class that the client sends and the boot server echoes.
const Class = "Roost"

const collectOffers = 4 * time.Second // wait, as in firmware; a proxy may reply later than the server

// Lease is an address, with the boot server of its network.
type Lease struct {
	Address net.IPNet
	Gateway net.IP // may be nil
	URL     string // URL of the boot server, without a trailing slash
}

// Acquire runs DISCOVER, OFFER, REQUEST, ACK on one interface.
func Acquire(ctx context.Context, link net.Interface) (*Lease, error) {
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
		if offer == nil || boot == "" {
			continue // no address or no boot server was offered
		}
		ack, err := x.request(offer)
		if err != nil {
			return nil, err
		}
		if ack == nil {
			continue
		}
		return newLease(ack, boot), nil
	}
}

// Discover sends one DISCOVER on a link that another client manages, and returns the URL of the boot server that
// replies within wait, or "". configured reports whether the link has an address.
func Discover(
	ctx context.Context, link net.Interface, wait time.Duration, configured func(net.IP) bool,
) (string, error) {
	conn, err := nclient4.NewRawUDPConn(link.Name, 68)
	if err != nil {
		return "", fmt.Errorf("cannot open a raw socket: %v", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	x := &exchange{conn: conn, link: link}
	offer, boot, err := x.discover(wait)
	if boot != "" && offer != nil && bootServer(offer) == "" && configured(offer.YourIPAddr) {
		// A proxy behind a relay learns the address only from a REQUEST. This one renews the existing lease.
		_, err = x.request(offer)
	}
	return boot, err
}

// exchange is a DHCP client on one interface.
type exchange struct {
	conn net.PacketConn
	link net.Interface
}

// clientID returns the identifier that systemd-networkd sends with ClientIdentifier=mac.
func (x *exchange) clientID() dhcpv4.Option {
	return dhcpv4.OptClientIdentifier(append([]byte{1}, x.link.HardwareAddr...))
}

func (x *exchange) options() []dhcpv4.Modifier {
	options := []dhcpv4.Modifier{
		dhcpv4.WithBroadcast(true),
		dhcpv4.WithOption(dhcpv4.OptClassIdentifier(Class)),
		dhcpv4.WithOption(x.clientID()),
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
// nil or "" for the one that is missing.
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
			offer = p
			boot = base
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
	return offer, boot, err
}

// bootServer returns the base URL from a reply that echoes the Roost vendor class.
func bootServer(p *dhcpv4.DHCPv4) string {
	if p.ClassIdentifier() != Class {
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

func newLease(ack *dhcpv4.DHCPv4, boot string) *Lease {
	mask := ack.SubnetMask()
	if mask == nil {
		mask = ack.YourIPAddr.DefaultMask()
	}
	l := &Lease{URL: boot, Address: net.IPNet{IP: ack.YourIPAddr, Mask: mask}}
	if routers := ack.Router(); len(routers) > 0 {
		l.Gateway = routers[0]
	}
	return l
}

// parseBase validates the base URL from a DHCP reply. The boot server always sends a plain HTTP URL with an address.
func parseBase(s string) (string, error) {
	s = strings.TrimRight(s, "\x00/")
	u, err := url.Parse(s)
	if err != nil || u.Scheme != "http" || u.Host == "" || u.RawQuery != "" || u.User != nil {
		return "", fmt.Errorf("cannot use boot server %.80q: want http://ADDRESS:PORT", s)
	}
	return s, nil
}
