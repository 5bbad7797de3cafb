package client4

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

// server is a DHCP server that has no record of the client. It grants only the address that it has offered.
type server struct {
	offer string // CIDR; empty if the pool is exhausted
	naks  bool   // it refuses every other request, as udhcpd does, instead of ignoring it
}

func (s server) reply(p *dhcpv4.DHCPv4) (*dhcpv4.DHCPv4, error) {
	var lease []dhcpv4.Modifier
	var granted bool
	if address, subnet, err := net.ParseCIDR(s.offer); err == nil {
		id := address.Mask(subnet.Mask)
		granted = id.Equal(p.ServerIdentifier()) && address.Equal(p.RequestedIPAddress())
		lease = []dhcpv4.Modifier{
			dhcpv4.WithYourIP(address), dhcpv4.WithNetmask(subnet.Mask), dhcpv4.WithLeaseTime(600),
			dhcpv4.WithOption(dhcpv4.OptServerIdentifier(id)),
		}
	}
	switch discover := p.MessageType() == dhcpv4.MessageTypeDiscover; {
	case discover && lease != nil:
		return dhcpv4.NewReplyFromRequest(p, append(lease, dhcpv4.WithMessageType(dhcpv4.MessageTypeOffer))...)
	case granted:
		return dhcpv4.NewReplyFromRequest(p, append(lease, dhcpv4.WithMessageType(dhcpv4.MessageTypeAck))...)
	case !discover && s.naks:
		return dhcpv4.NewReplyFromRequest(p, dhcpv4.WithMessageType(dhcpv4.MessageTypeNak))
	}
	return nil, nil
}

// segment is a link with servers, which reply in order.
type segment struct {
	net.PacketConn
	servers []server
	replies []*dhcpv4.DHCPv4
}

func (s *segment) SetReadDeadline(time.Time) error { return nil }

func (s *segment) WriteTo(packet []byte, _ net.Addr) (int, error) {
	request, err := dhcpv4.FromBytes(packet)
	if err != nil {
		return 0, err
	}
	for _, server := range s.servers {
		reply, err := server.reply(request)
		if err != nil {
			return 0, err
		}
		if reply != nil {
			s.replies = append(s.replies, reply)
		}
	}
	return len(packet), nil
}

func (s *segment) ReadFrom(packet []byte) (int, net.Addr, error) {
	if len(s.replies) == 0 {
		return 0, nil, os.ErrDeadlineExceeded
	}
	n := copy(packet, s.replies[0].ToBytes())
	s.replies = s.replies[1:]
	return n, nil, nil
}

// TestRenew covers servers that differ from dnsmasq, against which manager/config tests the renewal.
func TestRenew(t *testing.T) {
	const same, neighbor, foreign = "10.77.0.100/24", "10.77.0.150/24", "192.168.1.9/24"
	for name, c := range map[string]struct {
		servers []server
		want    error
	}{
		"no server":                         {nil, ErrNoServer},
		"refuses until it has offered":      {[]server{{same, true}}, nil},
		"ignores until it has offered":      {[]server{{same, false}}, nil},
		"exhausted pool":                    {[]server{{"", true}}, ErrRefused},
		"other pool, refuses":               {[]server{{neighbor, true}}, ErrRefused},
		"other pool, ignores":               {[]server{{neighbor, false}}, ErrRefused},
		"other subnet, refuses":             {[]server{{foreign, true}}, ErrOtherSubnet},
		"other subnet, ignores":             {[]server{{foreign, false}}, ErrOtherSubnet},
		"a stray server answers first":      {[]server{{foreign, true}, {same, true}}, nil},
		"stray servers beside another pool": {[]server{{foreign, true}, {neighbor, true}, {foreign, true}}, ErrRefused},
	} {
		link := net.Interface{HardwareAddr: net.HardwareAddr{0x52, 0x54, 0, 0, 0, 1}}
		r := &renewal{exchange{conn: &segment{servers: c.servers}, link: link}, net.IP{10, 77, 0, 100}, time.Second}
		after, err := r.renew()
		if !errors.Is(err, c.want) || err == nil && after != 5*time.Minute {
			t.Errorf("%s: got %v and %v, want %v", name, after, err, c.want)
		}
	}
}
