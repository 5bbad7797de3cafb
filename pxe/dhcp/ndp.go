package dhcp

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/ndp"
	afpacket "github.com/mdlayher/packet"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

const (
	advertiseEvery = 30 * time.Second
	prefixLifetime = 2 * time.Hour // longer than any lease
)

// advertisePrefix sends a router advertisement. DHCPv6 has no prefix length, so hosts learn from it that the subnet is
// on-link, and that they should use DHCPv6. It offers neither a default route nor SLAAC.
//
// Its source is a link-local address that no machine has. With this machine's own, the router lifetime of zero would
// withdraw the default route if this machine is also the router. Some versions of systemd-networkd would also drop the
// prefix at the next neighbor advertisement without the router flag (systemd pull request 37255).
func (s *Server6) advertisePrefix(to netip.Addr, mac net.HardwareAddr) {
	if to.IsUnspecified() {
		to = netip.IPv6LinkLocalAllNodes()
	}
	from := [16]byte{0xfe, 0x80}
	prefix := s.engine.config.Subnets[0].Prefix
	copy(from[8:], s.engine.duid().UUID[8:])
	body, err := ndp.MarshalMessageChecksum(&ndp.RouterAdvertisement{
		ManagedConfiguration: true,
		Options: []ndp.Option{&ndp.PrefixInformation{
			Prefix: prefix.Masked().Addr(), PrefixLength: uint8(prefix.Bits()), OnLink: true,
			ValidLifetime: prefixLifetime, PreferredLifetime: prefixLifetime,
		}},
	}, netip.AddrFrom16(from), to)
	if err == nil {
		header := []byte{ipv6.Version << 4, 0, 0, 0, 0, byte(len(body)), unix.IPPROTO_ICMPV6, ndp.HopLimit}
		_, err = s.frames.WriteTo(slices.Concat(header, from[:], to.AsSlice(), body), &afpacket.Addr{HardwareAddr: mac})
	}
	if err != nil {
		s.engine.config.Log.Warn("cannot send a router advertisement", "interface", s.iface.Name, "error", err)
	}
}

// openNDP probes with the neighbor solicitations of address resolution. Those of duplicate address detection would
// disable the address on a host that is just configuring it.
func openNDP(iface *net.Interface) (*socket, error) {
	l, err := openSocket(unix.AF_INET6, unix.SOCK_RAW, unix.IPPROTO_ICMPV6, func(fd int) error {
		return errors.Join(unix.BindToDevice(fd, iface.Name),
			unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, ndp.HopLimit))
	})
	if err != nil {
		return nil, err
	}
	l.read = readNeighbor
	l.send = func(fd int, a netip.Addr) error {
		current, err := net.InterfaceByIndex(iface.Index) // bonds and bridges change their MAC address
		if err != nil {
			return err
		}
		group, err := ndp.SolicitedNodeMulticast(a)
		if err != nil {
			return err
		}
		b, err := ndp.MarshalMessage(&ndp.NeighborSolicitation{TargetAddress: a, Options: []ndp.Option{
			&ndp.LinkLayerAddress{Direction: ndp.Source, Addr: current.HardwareAddr},
		}})
		if err != nil {
			return err
		}
		return unix.Sendto(fd, b, 0, &unix.SockaddrInet6{Addr: group.As16()})
	}
	return l, nil
}

// readNeighbor returns the addresses in a neighbor advertisement, or zero values for any other ICMPv6 message.
func readNeighbor(b []byte) (netip.Addr, net.HardwareAddr) {
	const header, unit = 24, 8 // RFC 4861 §4.4
	if len(b) < header || ipv6.ICMPType(b[0]) != ipv6.ICMPTypeNeighborAdvertisement {
		return netip.Addr{}, nil
	}
	for rest := b[header:]; len(rest) >= unit && rest[1] > 0; rest = rest[min(len(rest), unit*int(rest[1])):] {
		if ndp.Direction(rest[0]) == ndp.Target {
			return netip.AddrFrom16([16]byte(b[8:])), slices.Clone(rest[2:unit])
		}
	}
	return netip.Addr{}, nil
}
