package firewall

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

const (
	guest, guest6     = "10.77.0.50", "fd00:77::50"
	guestMAC, peerMAC = "fa:16:52:00:00:01", "52:54:00:00:00:03"

	onLAN = "openstack: {physical: {lan: br-lan}}\n"
)

// sharedLink is a host whose bridge connects a VM to the other machines.
type sharedLink struct{ host, guest, outside *namespace }

func newSharedLink(t *testing.T, config string) (sharedLink, policy) {
	l := sharedLink{host: newNamespace(t)}
	l.outside = l.host.attach("eth0", peer, peer6, neighbor)
	l.guest = l.host.attach("vmb-lan", guest, guest6)
	l.host.sh("ip link add br-lan type bridge mcast_snooping 0; " +
		"ip link set eth0 master br-lan; ip link set vmb-lan master br-lan")
	l.host.configure("br-lan", self, self6)
	p := shipped(t, config)
	p.members.MACs = []string{peerMAC}
	must(t, p.load(t.Context(), l.host))
	return l, p
}

// TestGuestPorts has a peer without a firewall, so only the hypervisor can deny a connection to it.
func TestGuestPorts(t *testing.T) {
	l, p := newSharedLink(t, onLAN)
	p.members.Ports = p.ports // the hypervisor's own recipe has neither Ceph nor OpenStack's APIs
	p.ports = []images.Port{tcp(22, 0)}
	must(t, p.load(t.Context(), l.host))
	var toHosts, toOthers []probe
	for port, open := range map[images.Port]bool{
		tcp(22, 0): true, tcp(443, 0): true, tcp(6443, 0): true, tcp(7443, 0): true, tcp(7480, 0): true,
		tcp(30080, 0): true, udp(123, 0): true,
		tcp(3300, 0): false, tcp(6789, 0): false, tcp(6800, 0): false, tcp(9283, 0): false, tcp(7444, 0): false,
		tcp(10250, 0): false, tcp(16514, 0): false, tcp(49152, 0): false, udp(6081, 0): false, udp(7445, 0): false,
	} {
		l.host.serve(self, port.Number)
		for _, address := range []string{peer, peer6, neighbor} {
			l.outside.serve(address, port.Number)
		}
		toHosts = append(toHosts, probe{guest, port.Protocol, port.Number, open})
		toOthers = append(toOthers, probe{guest, port.Protocol, port.Number, true})
	}
	l.guest.expect("its own host", self, toHosts...)
	l.guest.expect("another host", peer, toHosts...)
	l.guest.expect("a machine on the LAN", neighbor, toOthers...)
	l.guest.expect("IPv6", peer6, probe{guest6, "tcp", 3300, false}, probe{guest6, "tcp", 22, true})
	l.outside.expect("the LAN to the host", self, probe{neighbor, "tcp", 3300, true})

	l.guest.serve(guest, 80)
	l.host.sh("echo 49160 49200 >/proc/sys/net/ipv4/ip_local_port_range") // among the ports of migrations
	l.host.expect("replies", guest, probe{self, "tcp", 80, true}, probe{self, "udp", 80, true})

	var status api.FirewallStatus
	seen, err := list(t.Context(), l.host, p)
	must(t, err)
	seen.describe(p, &status)
	toCeph := func(d api.FirewallDenial) bool { return d.Source == guest && d.Port == 3300 }
	if len(status.Rules) != 2 || status.Rules[1].Packets == 0 || !slices.ContainsFunc(status.Denials, toCeph) {
		t.Errorf("got %+v", status)
	}
}

func TestGuestExceptions(t *testing.T) {
	for config, want := range map[string]struct{ ceph, metrics bool }{
		"firewall: {mode: enforce}":                                   {},
		"firewall: {mode: audit}":                                     {},
		"firewall: {storage: [hosts]}":                                {},
		"firewall: {storage: [" + guest + "]}":                        {ceph: true},
		"firewall: {rules: {a: {port: 9283, from: [" + guest + "]}}}": {metrics: true},
		"firewall: {mode: 'off'}":                                     {ceph: true, metrics: true},
	} {
		l, _ := newSharedLink(t, onLAN+config)
		l.host.serve(self, 3300, 9283)
		l.guest.expect(config, self, probe{guest, "tcp", 3300, want.ceph}, probe{guest, "tcp", 9283, want.metrics})
	}
}

// frame returns an Ethernet frame to an unknown station, which a bridge floods. types follow the addresses.
func frame(source string, payload []byte, types ...uint16) []byte {
	from, _ := net.ParseMAC(source)
	out := append([]byte{2, 0, 0, 0, 0, 9}, from...)
	for _, word := range types {
		out = binary.BigEndian.AppendUint16(out, word)
	}
	return append(out, payload...)
}

func octets(address string) []byte { return netip.MustParseAddr(address).AsSlice() }

func arpReply(sender string) []byte {
	mac := []byte{2, 0, 0, 0, 0, 1}
	return slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 2}, mac, octets(sender), mac, octets(neighbor))
}

// packet returns an IP packet. With more, it is the first of several fragments.
func packet(from, to string, protocol byte, more bool, payload ...byte) []byte {
	size := byte(len(payload))
	if netip.MustParseAddr(from).Is6() {
		return slices.Concat([]byte{0x60, 0, 0, 0, 0, size, protocol, 255}, octets(from), octets(to), payload)
	}
	header := slices.Concat([]byte{0x45, 0, 0, 20 + size, 0, 1, 0, 0, 64, protocol, 0, 0}, octets(from), octets(to))
	if more {
		header[6] = 0x20
	}
	var sum uint32
	for word := range slices.Chunk(header, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	binary.BigEndian.PutUint16(header[10:], ^uint16(sum+sum>>16))
	return append(header, payload...)
}

func datagram(from, to string) []byte {
	return packet(from, to, unix.IPPROTO_UDP, false, 0, 9, 0, 9, 0, 8, 0, 0)
}

func advertisement(from, target string) []byte {
	message := append([]byte{136, 0, 0, 0, 0x20, 0, 0, 0}, octets(target)...)
	return packet(from, stranger6, unix.IPPROTO_ICMPV6, false, message...)
}

// rawSocket sends and receives the frames of eth0.
func (n *namespace) rawSocket() (fd int) {
	const all = unix.ETH_P_ALL << 8 // in network byte order
	must(n.t, n.do(func() error {
		link, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW, all)
		if err != nil {
			return err
		}
		return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: link.Index})
	}))
	n.t.Cleanup(func() { unix.Close(fd) })
	must(n.t, unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: 20}))
	return fd
}

// passes sends a frame and then a marker, and reports whether the frame arrives before the marker.
func passes(t *testing.T, from, to *namespace, sent []byte) (arrived bool) {
	sender := from.rawSocket()
	receiver := to.rawSocket()
	const marker = "the marker ends here"
	for _, b := range [][]byte{sent, frame("02:00:00:00:00:08", []byte(marker), 0x88b5)} {
		_, err := unix.Write(sender, b)
		must(t, err)
	}
	for b := make([]byte, 2000); ; {
		size, err := unix.Read(receiver, b)
		if err == unix.EINTR {
			continue
		}
		must(t, err)
		if bytes.HasSuffix(b[:size], []byte(marker)) {
			return arrived
		}
		arrived = arrived || size >= 12 && bytes.Equal(b[:12], sent[:12])
	}
}

func TestGuestAddresses(t *testing.T) {
	const arp, ip, ip6, vlan, service = 0x0806, 0x0800, 0x86dd, 0x8100, 0x88a8
	l, _ := newSharedLink(t, onLAN+"firewall: {mode: enforce}")
	fragment := func(port uint16) []byte { // of a TCP header, before its flags
		return packet(guest, peer, unix.IPPROTO_TCP, true, 4, 0, byte(port>>8), byte(port), 0, 0, 0, 0)
	}
	for _, c := range []struct {
		name        string
		own, forged []byte
		types       []uint16
	}{
		{"ARP", arpReply(guest), arpReply(peer), []uint16{arp}},
		{"ARP for its own host", arpReply(guest), arpReply(self), []uint16{arp}},
		{"IPv4 to a host", datagram(guest, peer), datagram(self, peer), []uint16{ip}},
		{"IPv4 to others", datagram(guest, stranger), datagram(peer, stranger), []uint16{ip}},
		{"IPv6", datagram(guest6, stranger6), datagram(peer6, stranger6), []uint16{ip6}},
		{"advertisement", advertisement(guest6, guest6), advertisement(guest6, peer6), []uint16{ip6}},
		{"fragment", fragment(22), fragment(3300), []uint16{ip}},
	} {
		for _, tag := range [][]uint16{nil, {vlan, 0}, {vlan, 20}, {service, 0}} {
			types := slices.Concat(tag, c.types)
			if !passes(t, l.guest, l.outside, frame(guestMAC, c.own, types...)) {
				t.Errorf("%s with the tag %x: the VM's own frame is dropped", c.name, tag)
			}
			if passes(t, l.guest, l.outside, frame(guestMAC, c.forged, types...)) {
				t.Errorf("%s with the tag %x: the forged frame passes", c.name, tag)
			}
		}
		if passes(t, l.guest, l.outside, frame(guestMAC, c.forged, vlan, 0, vlan, 0, c.types[0])) {
			t.Errorf("%s: the forged frame passes with two tags", c.name)
		}
	}
	if passes(t, l.guest, l.outside, frame(peerMAC, datagram(guest, stranger), ip)) {
		t.Error("a frame with a host's MAC address passes")
	}

	linkLocal := frame(guestMAC, datagram(peer6, "fe80::3"), ip6)
	hostMAC, _ := net.ParseMAC(peerMAC)
	copy(linkLocal, hostMAC)
	if passes(t, l.guest, l.outside, linkLocal) {
		t.Error("a packet with a host's address passes to a link-local address")
	}

	forwards := func(payload []byte, kind uint16) bool {
		if !passes(t, l.outside, l.guest, frame(peerMAC, payload, kind)) {
			t.Fatal("a frame to the VM is dropped")
		}
		return passes(t, l.guest, l.outside, frame(guestMAC, payload, vlan, 20, kind))
	}
	if !forwards(datagram(peer, office), ip) || !forwards(datagram(peer6, stranger6), ip6) {
		t.Error("a VM that is a router cannot forward the packet of a host")
	}
	if forwards(datagram(peer, self), ip) || forwards(advertisement(peer6, guest6), ip6) {
		t.Error("a VM can repeat a packet between hosts, or neighbor discovery")
	}
}

// TestRouterBetweenHosts has a VM that ends a VPN to a host, and one that masquerades others.
func TestRouterBetweenHosts(t *testing.T) {
	l, _ := newSharedLink(t, onLAN+"firewall: {rules: {remote: {from: ["+peer+"]}, web: {port: 9, from: [any]}}}")
	for name, c := range map[string]struct {
		frame []byte
		want  bool
	}{
		"the trusted host":  {frame(guestMAC, datagram(peer, self), 0x0800), true},
		"ARP for that host": {frame(guestMAC, arpReply(peer), 0x0806), false},
		"another host":      {frame(guestMAC, datagram(self, peer), 0x0800), false},
	} {
		if got := passes(t, l.guest, l.outside, c.frame); got != c.want {
			t.Errorf("%s: passes is %t", name, got)
		}
	}
	l.guest.sh("ip address add " + router + " dev eth0")
	l.host.serve(self, 7445, 6081)
	l.guest.expect("NAT", self, probe{router, "udp", 7445, true}, probe{router, "udp", 6081, false})
}

func TestGuestReachesLoadBalancer(t *testing.T) {
	l, _ := newSharedLink(t, onLAN+"kubernetes: {loadBalancerPool: "+peer+"-"+peer+"}")
	l.outside.serve(peer, 7000)
	l.guest.expect("pool", peer, probe{guest, "tcp", 7000, true})
	if passes(t, l.guest, l.outside, frame(guestMAC, arpReply(peer), 0x0806)) {
		t.Error("a VM claims the address of a load balancer")
	}
}

func TestGuestTableIsRestored(t *testing.T) {
	a, host, _ := newAgent(t)
	a.Configure(t.Context(), shipped(t, onLAN).config)
	host.sh("nft flush table " + guestTable)
	a.check(t.Context())
	host.sh("nft list chain " + guestTable + " prerouting | grep vmb-")
	if a.altered.IsZero() {
		t.Error("the change is not reported")
	}
	a.Configure(t.Context(), shipped(t, "{}").config)
	if tables := host.sh("nft list tables"); tables != "" {
		t.Errorf("a host without VMs and a firewall keeps %q", tables)
	}
}

func TestMACsOf(t *testing.T) {
	c := &spec.Config{}
	c.Interfaces = []spec.Interface{{Name: "eth0", Bridge: "br-lan"}}
	got := macsOf(c, []api.Link{
		{Name: "eth0", Kind: spec.KindEthernet, MAC: "52:54:00:00:00:0A"},
		{Name: "br-lan", Kind: spec.KindBridge, MAC: "52:54:00:00:00:0b"},
		{Name: "pods", Kind: spec.KindBridge, MAC: "52:54:00:00:00:0c"},
		{Name: "eth0v1", Kind: spec.KindEthernet, MAC: guestMAC},
		{Name: "eth1", Kind: spec.KindEthernet, MAC: "} accept"},
	})
	if want := []string{"52:54:00:00:00:0a", "52:54:00:00:00:0b"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
