package vip

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/ndp"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// message is an outgoing packet without its link-layer header.
type message struct {
	to      net.HardwareAddr
	content []byte
}

// builder builds a message about an address, sent from the interface with the given MAC address.
type builder func(address netip.Addr, mac net.HardwareAddr) (*message, error)

// packets describes the protocol of one family: ARP for IPv4, neighbor discovery for IPv6.
type packets struct {
	protocol     int               // EtherType
	filter       []bpf.Instruction // filter for incoming packets; empty: accept all of the protocol
	probe        builder           // asks whether the address is in use
	announcement builder           // announces that this host has the address
	claims       func(b []byte, address netip.Addr) (claims, probes bool)
}

func packetsOf(address netip.Addr) *packets {
	if address.Is4() {
		return &packets{protocol: unix.ETH_P_ARP, probe: arpProbe, announcement: arpAnnouncement, claims: arpClaims}
	}
	return &packets{
		protocol: unix.ETH_P_IPV6, filter: ndpFilter,
		probe: solicitation, announcement: advertisement, claims: ndpClaims,
	}
}

var broadcast = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

// arpProbe is an ARP probe (RFC 5227 section 1.1).
func arpProbe(address netip.Addr, mac net.HardwareAddr) (*message, error) {
	return arpRequest(netip.IPv4Unspecified(), address, mac)
}

// arpAnnouncement is an ARP announcement (RFC 5227 section 1.1).
func arpAnnouncement(address netip.Addr, mac net.HardwareAddr) (*message, error) {
	return arpRequest(address, address, mac)
}

func arpRequest(from, address netip.Addr, mac net.HardwareAddr) (*message, error) {
	p, err := arp.NewPacket(arp.OperationRequest, mac, from, make(net.HardwareAddr, len(mac)), address)
	if err != nil {
		return nil, err
	}
	b, err := p.MarshalBinary()
	return &message{broadcast, b}, err
}

// arpClaims reports whether the sender of a packet has an address, or is about to take it.
func arpClaims(b []byte, address netip.Addr) (claims, probes bool) {
	var p arp.Packet
	if p.UnmarshalBinary(b) != nil {
		return false, false
	}
	probes = p.Operation == arp.OperationRequest && p.SenderIP == netip.IPv4Unspecified() && p.TargetIP == address
	return p.SenderIP == address, probes
}

// ipv6Header is the length of an IPv6 header (RFC 8200 section 3).
const ipv6Header = 40

const icmpv6, hopLimit = 58, 255 // protocol number; hop limit that proves an on-link sender

// ndpFilter accepts neighbor solicitations and advertisements.
var ndpFilter = []bpf.Instruction{
	bpf.LoadAbsolute{Off: 6, Size: 1}, // next header
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: icmpv6, SkipTrue: 4},
	bpf.LoadAbsolute{Off: ipv6Header, Size: 1}, // type of the message
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(ipv6.ICMPTypeNeighborSolicitation), SkipTrue: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(ipv6.ICMPTypeNeighborAdvertisement), SkipTrue: 1},
	bpf.RetConstant{Val: 1 << 16},
	bpf.RetConstant{Val: 0},
}

// solicitation is a probe as in duplicate address detection (RFC 4862 section 5.4.2).
func solicitation(address netip.Addr, _ net.HardwareAddr) (*message, error) {
	group, err := ndp.SolicitedNodeMulticast(address)
	if err != nil {
		return nil, err
	}
	return ndpMessage(&ndp.NeighborSolicitation{TargetAddress: address}, netip.IPv6Unspecified(), group)
}

// advertisement is unsolicited, and overrides the neighbors' cache entries (RFC 4861 section 7.2.6).
func advertisement(address netip.Addr, mac net.HardwareAddr) (*message, error) {
	return ndpMessage(&ndp.NeighborAdvertisement{
		Override: true, TargetAddress: address,
		Options: []ndp.Option{&ndp.LinkLayerAddress{Direction: ndp.Target, Addr: mac}},
	}, address, netip.IPv6LinkLocalAllNodes())
}

func ndpMessage(m ndp.Message, from, to netip.Addr) (*message, error) {
	body, err := ndp.MarshalMessageChecksum(m, from, to)
	if err != nil {
		return nil, err
	}
	b := make([]byte, 8, ipv6Header+len(body))
	b[0] = 6 << 4
	b[6] = icmpv6
	b[7] = hopLimit
	binary.BigEndian.PutUint16(b[4:], uint16(len(body)))
	b = append(append(append(b, from.AsSlice()...), to.AsSlice()...), body...)
	group := to.As16()
	return &message{append(net.HardwareAddr{0x33, 0x33}, group[12:]...), b}, nil // RFC 2464 section 7
}

// ndpClaims is the IPv6 equivalent of arpClaims.
func ndpClaims(b []byte, address netip.Addr) (claims, probes bool) {
	if len(b) < ipv6Header || b[6] != icmpv6 || b[7] != hopLimit {
		return false, false
	}
	m, err := ndp.ParseMessage(b[ipv6Header:])
	if err != nil {
		return false, false
	}
	switch m := m.(type) {
	case *ndp.NeighborAdvertisement:
		return m.TargetAddress == address, false
	case *ndp.NeighborSolicitation:
		from, _ := netip.AddrFromSlice(b[8:24])
		return false, from.IsUnspecified() && m.TargetAddress == address
	}
	return false, false
}
