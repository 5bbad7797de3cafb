package dhcp

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv6"
	"github.com/insomniacslk/dhcp/iana"
	afpacket "github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"roost/images/sleep"
)

// Server6 serves DHCPv6 and router advertisements on one link. It receives through a packet socket, because only the
// Ethernet header identifies a machine: DHCPv6 has no field for the MAC address, and each boot stage has its own DUID.
type Server6 struct {
	engine *Engine
	iface  *net.Interface
	frames *afpacket.Conn
	udp    *socket // sends, and holds the port and the multicast groups

	mu      sync.Mutex             // guards the fields below
	probe   dhcpv6.TransactionID   // ID of the latest probe
	foreign map[netip.Addr]Foreign // servers that answered it
}

const (
	udpHeader  = 8
	maxForeign = 16 // servers that one probe reports
)

// Listen6 opens the sockets for an engine in Own mode with one IPv6 subnet. Serve must be called to close them.
func Listen6(engine *Engine, iface *net.Interface) (*Server6, error) {
	filter, err := bpf.Assemble(filter6(iface.Index))
	if err != nil {
		return nil, err
	}
	udp, err := openSocket(unix.AF_INET6, unix.SOCK_DGRAM, 0, func(fd int) error {
		join := func(group net.IP) error {
			return unix.SetsockoptIPv6Mreq(fd, unix.IPPROTO_IPV6, unix.IPV6_JOIN_GROUP,
				&unix.IPv6Mreq{Multiaddr: [16]byte(group), Interface: uint32(iface.Index)})
		}
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 4<<20) // for a boot storm, as in Listen
		return errors.Join(
			unix.BindToDevice(fd, iface.Name),
			unix.Bind(fd, &unix.SockaddrInet6{Port: dhcpv6.DefaultServerPort}),
			join(dhcpv6.AllDHCPRelayAgentsAndServers), join(net.IPv6linklocalallrouters))
	})
	if err != nil {
		return nil, fmt.Errorf("cannot listen on %s port %d: %w", iface.Name, dhcpv6.DefaultServerPort, err)
	}
	frames, err := afpacket.Listen(iface, afpacket.Datagram, unix.ETH_P_IPV6, &afpacket.Config{Filter: filter})
	if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot listen for DHCPv6 on %s: %w", iface.Name, err), udp.file.Close())
	}
	return &Server6{engine: engine, iface: iface, frames: frames, udp: udp, foreign: map[netip.Addr]Foreign{}}, nil
}

// filter6 accepts DHCPv6 and router solicitations. It drops tagged frames, which the kernel also passes to the socket:
// with the index of their VLAN's link, or else as frames for another host.
func filter6(index int) []bpf.Instruction {
	return []bpf.Instruction{
		bpf.LoadExtension{Num: bpf.ExtInterfaceIndex},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(index), SkipTrue: 11},
		bpf.LoadExtension{Num: bpf.ExtType},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OTHERHOST, SkipTrue: 9},
		bpf.LoadAbsolute{Off: 6, Size: 1}, // next header
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_UDP, SkipTrue: 3},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_ICMPV6, SkipTrue: 6},
		bpf.LoadAbsolute{Off: ipv6.HeaderLen, Size: 1}, // ICMP type
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(ipv6.ICMPTypeRouterSolicitation), SkipTrue: 3, SkipFalse: 4},
		bpf.LoadAbsolute{Off: ipv6.HeaderLen + 2, Size: 2}, // destination port
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: dhcpv6.DefaultServerPort, SkipTrue: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: dhcpv6.DefaultClientPort, SkipTrue: 1},
		bpf.RetConstant{Val: 1 << 16},
		bpf.RetConstant{Val: 0},
	}
}

// Serve handles packets until ctx is done, and then returns nil. It returns an error if a socket fails.
func (s *Server6) Serve(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	background.Go(func() {
		for ok := true; ok; ok = sleep.For(ctx, advertiseEvery) {
			s.advertisePrefix(netip.IPv6LinkLocalAllNodes(), net.HardwareAddr{0x33, 0x33, 0, 0, 0, 1})
		}
		_ = errors.Join(s.frames.Close(), s.udp.file.Close())
	})
	background.Go(func() { // discards the copies that the UDP socket receives
		for ctx.Err() == nil {
			_, _ = s.udp.file.Read(s.udp.buffer)
		}
	})
	for buffer := make([]byte, 1500); ; {
		n, from, err := s.frames.ReadFrom(buffer)
		switch {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, unix.ENETDOWN):
			continue
		case err != nil:
			return fmt.Errorf("cannot receive: %w", err)
		}
		if err := s.handle(bytes.Clone(buffer[:n]), from.(*afpacket.Addr).HardwareAddr); err != nil {
			s.engine.config.Log.Debug("dropped a DHCPv6 packet", "from", from, "error", err)
		}
	}
}

// parse6 reads an IPv6 packet that has passed the filter. The message is nil for a router solicitation.
func parse6(b []byte) (from, to netip.Addr, m *dhcpv6.Message, err error) {
	const headers = ipv6.HeaderLen + udpHeader // a router solicitation has the same minimum
	if len(b) < headers {
		return from, to, nil, errors.New("packet is truncated")
	}
	from = netip.AddrFrom16([16]byte(b[8:]))
	to = netip.AddrFrom16([16]byte(b[24:]))
	end := ipv6.HeaderLen + int(binary.BigEndian.Uint16(b[4:]))
	switch {
	case end < headers || end > len(b):
		err = errors.New("packet has a wrong length")
	case from.IsMulticast() || from.Is4In6():
		err = errors.New("packet has an invalid source")
	case b[6] == unix.IPPROTO_UDP:
		m, err = dhcpv6.MessageFromBytes(b[headers:end]) // fails for the messages of relays
	}
	return from, to, m, err
}

func (s *Server6) handle(b []byte, mac net.HardwareAddr) error {
	from, to, m, err := parse6(b)
	switch {
	case err != nil:
		return err
	case m != nil && m.MessageType == dhcpv6.MessageTypeAdvertise:
		s.mu.Lock()
		defer s.mu.Unlock()
		if m.TransactionID == s.probe && len(s.foreign) < maxForeign {
			s.foreign[from] = Foreign{Server: from, Offered: address6(m)}
		}
	case !to.IsLinkLocalMulticast() || len(mac) != 6:
		return errors.New("sender is not on this Ethernet link")
	case m == nil:
		s.advertisePrefix(from, mac)
	default:
		return s.engine.answer6(time.Now(), m, mac, func(reply *dhcpv6.Message) {
			if err := s.send(reply, from.As16(), dhcpv6.DefaultClientPort); err != nil {
				s.engine.config.Log.Warn("cannot send a DHCP reply", "to", from, "error", err)
			}
		})
	}
	return nil
}

// send does not block, because the lease store calls it.
func (s *Server6) send(m *dhcpv6.Message, to [16]byte, port int) (failed error) {
	err := s.udp.conn.Control(func(fd uintptr) {
		failed = unix.Sendto(int(fd), m.ToBytes(), 0, &unix.SockaddrInet6{Addr: to, Port: port})
	})
	return errors.Join(err, failed)
}

// Probe is [Probe] for DHCPv6. It receives replies only while Serve is running.
func (s *Server6) Probe(ctx context.Context, wait time.Duration) ([]Foreign, error) {
	m, err := dhcpv6.NewSolicit(s.iface.HardwareAddr,
		dhcpv6.WithOption(vendorClass6(probeClass)), dhcpv6.WithArchType(iana.EFI_X86_64))
	if err != nil {
		return nil, fmt.Errorf("cannot build a DHCP probe: %w", err)
	}
	s.mu.Lock()
	s.probe = m.TransactionID
	clear(s.foreign)
	s.mu.Unlock()
	if err := s.send(m, [16]byte(dhcpv6.AllDHCPRelayAgentsAndServers), dhcpv6.DefaultServerPort); err != nil {
		return nil, fmt.Errorf("cannot probe for DHCP servers on %s: %w", s.iface.Name, err)
	}
	sleep.For(ctx, wait)
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.foreign)), ctx.Err()
}
