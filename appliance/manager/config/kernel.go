package config

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"roost/appliance/client"
	"roost/appliance/spec"
)

// Kernel is the [Network] of this machine.
type Kernel struct {
	Site       *client.Client
	Controller bool // this host is a controller
	Contained  bool // this host is a container, whose NICs are veth pairs
}

// The timeouts of a verification add up to less than the time after which a host is marked offline.
const (
	siteTimeout  = 12 * time.Second
	peersTimeout = 8 * time.Second
	replyTimeout = time.Second
	pings        = 3
	parallel     = 64 // peers probed concurrently
)

// NICs implements [Network].
func (k *Kernel) NICs() (nics []NIC, err error) {
	links, err := netlink.LinkList()
	if err != nil {
		return nil, err
	}
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil {
		return nil, err
	}
	for _, link := range links {
		a := link.Attrs()
		if a.EncapType != "ether" || link.Type() != "device" && (!k.Contained || link.Type() != "veth") {
			continue
		}
		nics = append(nics, NIC{
			Name:  link.Attrs().Name,
			Index: a.Index, MAC: cmp.Or(a.PermHWAddr.String(), a.HardwareAddr.String()), MTU: a.MTU,
			Carrier: a.RawFlags&unix.IFF_LOWER_UP != 0, Port: a.MasterIndex != 0,
			Site: k.siteSubnets(addresses, cmp.Or(a.MasterIndex, a.Index)),
		})
	}
	return nics, nil
}

// siteSubnets returns the subnets of a link that contain a controller.
func (k *Kernel) siteSubnets(addresses []netlink.Addr, link int) (subnets []netip.Prefix) {
	if k.Site == nil { // the host is sealed
		return nil
	}
	controllers := k.Site.ControllerAddresses()
	for _, a := range addresses {
		subnet, err := netip.ParsePrefix(a.IPNet.String())
		if err == nil && a.LinkIndex == link && slices.ContainsFunc(controllers, subnet.Contains) {
			subnets = append(subnets, subnet)
		}
	}
	return subnets
}

// SetMTU implements [Network].
func (k *Kernel) SetMTU(nic NIC, mtu int) error {
	return netlink.LinkSetMTU(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: nic.Index}}, mtu)
}

// Peers implements [Network]. If the site lists none, the trial relies on the active controller.
func (k *Kernel) Peers(ctx context.Context) []netip.AddrPort {
	ctx, cancel := context.WithTimeout(ctx, peersTimeout)
	defer cancel()
	peers, _ := k.Site.Peers(ctx)
	routes, _ := netlink.RouteList(nil, netlink.FAMILY_ALL)
	for _, r := range routes {
		gateway, ok := netip.AddrFromSlice(r.Gw)
		if ok && strings.HasSuffix(r.Dst.String(), "/0") && checkGateway(ctx, gateway.Unmap()) == nil {
			peers = append(peers, netip.AddrPortFrom(gateway.Unmap(), 0))
		}
	}
	return peers
}

// Verify implements [Network]. A response from the site is not sufficient in four cases:
//   - TCP uses the smaller MTU of its two ends, so a larger MTU is exercised only by peers that have it too.
//   - The active controller reaches itself over the loopback interface, so it has to reach another host.
//   - Operators reach a controller through its gateway, and workloads reach other networks, but heartbeats do not
//     need it. Other hosts check it only if one answered before, because they may never have had a router.
//   - Heartbeats use only one of the site's subnets, and the switch may not carry the VLAN of another.
func (k *Kernel) Verify(ctx context.Context, previous, next *spec.Config, peers []netip.AddrPort) error {
	limited, cancel := context.WithTimeout(ctx, siteTimeout)
	defer cancel()
	controller, err := k.Site.CheckPath(limited)
	if err != nil {
		return fmt.Errorf("a new connection with full-size packets to the controller failed: %w", err)
	}
	own, err := localAddresses()
	if err != nil {
		return err
	}
	limited, cancel = context.WithTimeout(ctx, peersTimeout)
	defer cancel()
	group, limited := errgroup.WithContext(limited)
	group.SetLimit(parallel)
	if k.Controller || slices.ContainsFunc(peers, func(p netip.AddrPort) bool { return p.Port() == 0 }) {
		for _, gateway := range gatewaysToCheck(previous, next, peers) {
			group.Go(func() error { return checkGateway(limited, gateway) })
		}
	}
	peers = slices.DeleteFunc(slices.Clone(peers), func(p netip.AddrPort) bool {
		return p.Port() == 0 || slices.Contains(own, p.Addr())
	})
	before := previous.Flat()
	after := next.Flat()
	active := slices.Contains(own, controller)
	resized := mtusDiffer(before, after) || mtusDiffer(after, before)
	if !active && !resized && next.SubnetAddresses == nil {
		peers = nil
	}
	peers = sample(peers, after)
	reached := make([]bool, len(peers))
	for n, peer := range peers {
		group.Go(func() (err error) { reached[n], err = probePeer(limited, peer, resized); return err })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if active && len(peers) > 0 && !slices.Contains(reached, true) {
		return errors.New("no other host of the site was reachable")
	}
	return cmp.Or(ctx.Err(), checkSubnets(next, peers, reached))
}

// sample chooses some peers at random for each interface, and some of the rest, because all hosts may probe at once.
func sample(peers []netip.AddrPort, c *spec.Config) (chosen []netip.AddrPort) {
	const perInterface = 12
	counts := map[int]int{}
	for _, n := range rand.Perm(len(peers)) {
		group := slices.IndexFunc(c.Interfaces, func(i spec.Interface) bool {
			return slices.ContainsFunc(i.Prefixes(), func(p netip.Prefix) bool { return p.Contains(peers[n].Addr()) })
		})
		counts[group]++
		if counts[group] <= perInterface {
			chosen = append(chosen, peers[n])
		}
	}
	return chosen
}

// probePeer reports whether a peer is reachable. With fullSize, it fails if only small packets reach the peer.
func probePeer(ctx context.Context, peer netip.AddrPort, fullSize bool) (bool, error) {
	size, reachable := connect(ctx, peer)
	if fullSize && size > 0 && ping(ctx, peer.Addr(), 0) && !ping(ctx, peer.Addr(), size) && ctx.Err() == nil {
		return true, fmt.Errorf("%s answers small packets but not full-size ones; "+
			"the switch may not allow this MTU", peer.Addr())
	}
	return reachable, nil
}

// checkSubnets requires a reachable peer in each subnet of the host that has any.
func checkSubnets(c *spec.Config, peers []netip.AddrPort, reached []bool) error {
	for name, s := range c.Network.AllSubnets() {
		var answers []bool
		for n, peer := range peers {
			if s.Prefix().Contains(peer.Addr()) {
				answers = append(answers, reached[n])
			}
		}
		if c.SubnetAddresses[name] != "" && len(answers) > 0 && !slices.Contains(answers, true) {
			return fmt.Errorf("no other host answers in subnet %s; the switch may not carry it", name)
		}
	}
	return nil
}

// gatewaysToCheck returns the gateways that answered before a change, and those that are new or have other addresses
// beside them. Another silent gateway, as on an isolated site, is not the change's fault. Nor is a new backup, which
// may be that of the site's next location.
func gatewaysToCheck(previous, next *spec.Config, peers []netip.AddrPort) (list []netip.Addr) {
	before := uplinks(previous)
	after := uplinks(next)
	if previous.Revision == 0 && next.Network != nil { // the host was installed with them
		before = after
	}
	for _, u := range after {
		known := slices.ContainsFunc(before, func(old uplink) bool { return old.via == u.via && old.from == u.from })
		backup := slices.ContainsFunc(after, func(o uplink) bool {
			return o.via.Is4() == u.via.Is4() && o.metric < u.metric
		})
		if !known && !backup || slices.Contains(peers, netip.AddrPortFrom(u.via, 0)) {
			list = append(list, u.via)
		}
	}
	return list
}

// uplink is a default route.
type uplink struct {
	via    netip.Addr
	from   netip.Prefix // the host's address in the gateway's subnet, if it has one
	metric uint32
}

func uplinks(c *spec.Config) (list []uplink) {
	for _, l := range c.AllLinks() {
		for _, r := range l.Routes {
			via, err := netip.ParseAddr(r.Via)
			if err == nil && r.Destination().Bits() == 0 {
				own := slices.DeleteFunc(l.Prefixes(), func(p netip.Prefix) bool { return !p.Contains(via) })
				list = append(list, uplink{via, append(own, netip.Prefix{})[0], r.Priority()})
			}
		}
	}
	return list
}

// mtusDiffer reports whether a sets an MTU that b does not.
func mtusDiffer(a, b *spec.Config) bool {
	return slices.ContainsFunc(a.Interfaces, func(i spec.Interface) bool {
		other := interfaceOf(b, i.ID())
		return i.MTU != 0 && (other == nil || !reflect.DeepEqual(other.Addresses, i.Addresses) || other.MTU != i.MTU)
	})
}

func localAddresses() (list []netip.Addr, err error) {
	addresses, err := net.InterfaceAddrs()
	for _, a := range addresses {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			list = append(list, prefix.Addr())
		}
	}
	return list, err
}

// connect opens a TCP connection and returns the ICMP payload size that matches the negotiated segment size. A peer
// that refuses the connection is reachable, and the size is then 0.
func connect(ctx context.Context, peer netip.AddrPort) (size int, reachable bool) {
	conn, err := (&net.Dialer{Timeout: 2 * replyTimeout}).DialContext(ctx, "tcp", peer.String())
	if err != nil {
		return 0, errors.Is(err, syscall.ECONNREFUSED)
	}
	defer conn.Close()
	raw, err := conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return 0, true
	}
	const tcpHeader, timestamps, icmpHeader, hasTimestamps = 20, 12, 8, 1 // the last is TCPI_OPT_TIMESTAMPS
	raw.Control(func(fd uintptr) {
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			size = int(info.Snd_mss) + tcpHeader - icmpHeader
			if info.Options&hasTimestamps != 0 {
				size += timestamps
			}
		}
	})
	return size, true
}

// ping reports whether an address answers an ICMP echo request with a payload of the given size.
func ping(ctx context.Context, address netip.Addr, size int) bool {
	network := "ip4:1"
	request := icmp.Type(ipv4.ICMPTypeEcho)
	reply := icmp.Type(ipv4.ICMPTypeEchoReply)
	if address.Is6() {
		network = "ip6:58"
		request = ipv6.ICMPTypeEchoRequest
		reply = ipv6.ICMPTypeEchoReply
	}
	conn, err := net.DialIP(network, nil, &net.IPAddr{IP: address.AsSlice(), Zone: address.Zone()})
	if err != nil {
		return false
	}
	defer conn.Close()
	echo := &icmp.Echo{ID: rand.IntN(1 << 16), Data: make([]byte, size)}
	packet, err := (&icmp.Message{Type: request, Body: echo}).Marshal(nil)
	buffer := make([]byte, len(packet)+128) // with the IP header
	for try := 0; err == nil && try < pings && ctx.Err() == nil; try++ {
		conn.SetDeadline(time.Now().Add(replyTimeout))
		for _, err := conn.Write(packet); err == nil; {
			var n int
			n, _, err = conn.ReadFrom(buffer)
			if answer, bad := icmp.ParseMessage(reply.Protocol(), buffer[:n]); bad == nil && answer.Type == reply {
				if body, ok := answer.Body.(*icmp.Echo); ok && body.ID == echo.ID && len(body.Data) == size {
					return true
				}
			}
		}
	}
	return false
}

// checkGateway accepts a router that answers ARP or neighbor discovery, because many ignore echo requests.
func checkGateway(ctx context.Context, gateway netip.Addr) error {
	if gateway.Is6() && gateway.IsLinkLocalUnicast() || ping(ctx, gateway, 0) { // link-local needs a zone
		return nil
	}
	neighbors, _ := netlink.NeighList(0, netlink.FAMILY_ALL) // an interrupted list fails this attempt at most
	if slices.ContainsFunc(neighbors, func(n netlink.Neigh) bool {
		return n.IP.Equal(gateway.AsSlice()) && len(n.HardwareAddr) > 0 && n.State&netlink.NUD_FAILED == 0
	}) {
		return nil
	}
	return fmt.Errorf("gateway %s does not answer", gateway)
}
