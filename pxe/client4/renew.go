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
	ErrRefused     = errors.New("the DHCP server refuses the address")
	ErrOtherSubnet = errors.New("the DHCP server offers only addresses of another subnet")
	ErrNoServer    = errors.New("no DHCP server answers")
)

// Renew asks any DHCP server for the lease of an address that a link has, and returns the time after which it should be
// renewed again. It identifies the client as systemd-networkd does, and never accepts another address. wait limits
// each of up to three exchanges.
//
// It begins in the state INIT-REBOOT (RFC 2131 §4.3.2), because a server may ping an address before it offers it, and
// would find it in use. A server that has no record of the client may ignore that request (dnsmasq) or refuse it
// (udhcpd), so Renew then finds the server by its offer, and addresses the request to it.
func Renew(ctx context.Context, link net.Interface, address netip.Addr, wait time.Duration) (time.Duration, error) {
	conn, err := nclient4.NewRawUDPConn(link.Name, 68)
	if err != nil {
		return 0, fmt.Errorf("cannot open a raw socket: %v", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	r := &renewal{exchange{conn: conn, link: link}, address.AsSlice(), wait}
	return r.renew()
}

type renewal struct {
	exchange
	address net.IP
	wait    time.Duration
}

func (r *renewal) renew() (time.Duration, error) {
	after, answer := r.request()
	if !errors.Is(answer, ErrNoServer) && !errors.Is(answer, ErrRefused) {
		return after, answer
	}
	offer, err := r.bestOffer()
	switch {
	case err != nil:
		return 0, err
	case offer == nil:
		return 0, answer
	case !r.inSubnet(offer):
		return 0, ErrOtherSubnet
	}
	// A server that has offered another address, because this one answers its ping, may still grant this one.
	after, err = r.request(dhcpv4.WithOption(dhcpv4.OptServerIdentifier(offer.ServerIdentifier())))
	if errors.Is(err, ErrNoServer) && !offer.YourIPAddr.Equal(r.address) {
		return 0, ErrRefused
	}
	return after, err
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

// bestOffer returns an offer of the address, or else one in its subnet, or else any. It is nil if there is none.
func (r *renewal) bestOffer() (best *dhcpv4.DHCPv4, err error) {
	err = r.ask(dhcpv4.MessageTypeDiscover, func(p *dhcpv4.DHCPv4) bool {
		if p.MessageType() != dhcpv4.MessageTypeOffer || p.YourIPAddr.IsUnspecified() { // that of a proxy has none
			return false
		}
		found := p.YourIPAddr.Equal(r.address)
		if found || best == nil || !r.inSubnet(best) {
			best = p
		}
		return found
	}, dhcpv4.WithRequestedOptions(dhcpv4.OptionSubnetMask))
	return best, err
}

// inSubnet reports whether the subnet of an offer contains the address. An offer without a mask does not exclude it.
func (r *renewal) inSubnet(offer *dhcpv4.DHCPv4) bool {
	mask := offer.SubnetMask()
	return mask == nil || offer.YourIPAddr.Mask(mask).Equal(r.address.Mask(mask))
}
