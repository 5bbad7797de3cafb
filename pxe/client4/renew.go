package client4

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/dhcpv4/nclient4"
)

// Errors of [Renew].
var (
	ErrRefused  = errors.New("the DHCP server refuses the address")
	ErrNoServer = errors.New("no DHCP server answers")
)

// Renew asks any DHCP server for the lease of an address that a link has, and returns the time after which it should be
// renewed again. It identifies the client as systemd-networkd does, and never accepts another address. wait limits
// each of up to three exchanges.
//
// It begins in the state INIT-REBOOT (RFC 2131 §4.3.2), because a server may ping an address before it offers it, and
// would find it in use. A server that has no record of the client may ignore that request, so Renew then finds the
// server by its offer, and addresses the request to it.
func Renew(ctx context.Context, link net.Interface, address netip.Addr, wait time.Duration) (time.Duration, error) {
	conn, err := nclient4.NewRawUDPConn(link.Name, 68)
	if err != nil {
		return 0, fmt.Errorf("cannot open a raw socket: %v", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	r := &renewal{exchange{conn: conn, link: link}, address.AsSlice(), wait}
	after, err := r.request()
	if !errors.Is(err, ErrNoServer) {
		return after, err
	}
	server, err := r.findServer()
	if err != nil {
		return 0, err
	}
	return r.request(dhcpv4.WithOption(dhcpv4.OptServerIdentifier(server)))
}

type renewal struct {
	exchange
	address net.IP
	wait    time.Duration
}

// ask sends a message, and passes the replies to accept as [exchange.receive] does.
func (r *renewal) ask(kind dhcpv4.MessageType, accept func(*dhcpv4.DHCPv4) bool, more ...dhcpv4.Modifier) error {
	message, err := dhcpv4.New(append([]dhcpv4.Modifier{
		dhcpv4.WithMessageType(kind), dhcpv4.WithHwAddr(r.link.HardwareAddr), dhcpv4.WithBroadcast(true),
		dhcpv4.WithOption(r.clientID()), dhcpv4.WithOption(dhcpv4.OptRequestedIPAddress(r.address)),
	}, more...)...)
	if err != nil {
		return fmt.Errorf("cannot build a DHCP request: %v", err)
	}
	if err := r.send(message); err != nil {
		return err
	}
	return r.receive(message.TransactionID, r.wait, accept)
}

// request waits for an ACK even after a NAK, which may come from a second server.
func (r *renewal) request(more ...dhcpv4.Modifier) (after time.Duration, result error) {
	result = ErrNoServer
	err := r.ask(dhcpv4.MessageTypeRequest, func(p *dhcpv4.DHCPv4) bool {
		switch kind := p.MessageType(); {
		case kind == dhcpv4.MessageTypeAck && p.YourIPAddr.Equal(r.address):
			half := p.IPAddressLeaseTime(0) / 2
			after = min(half, p.IPAddressRenewalTime(half))
			result = nil
		case kind == dhcpv4.MessageTypeAck || kind == dhcpv4.MessageTypeNak:
			result = ErrRefused
		}
		return result == nil
	}, more...)
	if err != nil {
		return 0, err
	}
	return after, result
}

// findServer returns the server that offers the address, or else the first one that offers another.
func (r *renewal) findServer() (server net.IP, err error) {
	err = r.ask(dhcpv4.MessageTypeDiscover, func(p *dhcpv4.DHCPv4) bool {
		if p.MessageType() != dhcpv4.MessageTypeOffer || p.YourIPAddr.IsUnspecified() { // that of a proxy has none
			return false
		}
		found := p.YourIPAddr.Equal(r.address)
		if found || server == nil {
			server = p.ServerIdentifier()
		}
		return found
	})
	if err == nil && server == nil {
		err = ErrNoServer
	}
	return server, err
}
