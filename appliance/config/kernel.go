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
	"sync/atomic"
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
			Index: a.Index, MAC: cmp.Or(a.PermHWAddr.String(), a.HardwareAddr.String()), MTU: a.MTU,
			Carrier: a.RawFlags&unix.IFF_LOWER_UP != 0, Port: a.MasterIndex != 0,
			Site: k.siteSubnets(addresses, a.Index),
		})
	}
	return nics, nil
}

// siteSubnets returns the subnets of a link that contain a controller.
func (k *Kernel) siteSubnets(addresses []netlink.Addr, link int) (subnets []netip.Prefix) {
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
	return peers
}

// Verify implements [Network]. A response from the site is not sufficient in three cases:
//   - TCP uses the smaller MTU of its two ends, so a larger MTU is exercised only by peers that have it too.
//   - The active controller reaches itself over the loopback interface, so it has to reach another host.
//   - Operators reach a controller through its gateway, which the hosts of the site do not need.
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
	for _, i := range next.Interfaces {
		if gateway, err := netip.ParseAddr(i.Gateway); err == nil && k.Controller && reroutes(previous, i) {
			group.Go(func() error { return checkGateway(limited, gateway) })
		}
	}
	local := func(p netip.AddrPort) bool { return slices.Contains(own, p.Addr()) }
	peers = slices.DeleteFunc(slices.Clone(peers), local)
	active, resized := slices.Contains(own, controller), mtusDiffer(previous, next) || mtusDiffer(next, previous)
	if !active && !resized {
		peers = nil
	}
	var reached atomic.Bool
	for _, peer := range peers {
		group.Go(func() error {
			size, ok := connect(limited, peer)
			if ok {
				reached.Store(true)
			}
			if resized && size > 0 && ping(limited, peer.Addr(), 0) && !ping(limited, peer.Addr(), size) {
				return fmt.Errorf("%s answers small packets but not full-size ones; "+
					"the switch may not allow this MTU", peer.Addr())
			}
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if active && len(peers) > 0 && !reached.Load() {
		return errors.New("no other host of the site was reachable")
	}
	return ctx.Err()
}

// reroutes reports whether the gateway or the addresses of an interface have changed. If not, an unresponsive gateway,
// as on an isolated site, is not caused by the change.
func reroutes(previous *spec.Config, i spec.Interface) bool {
	old := interfaceOf(previous, i.MAC)
	return old == nil || old.Gateway != i.Gateway || old.DHCP != i.DHCP || !slices.Equal(old.Addresses, i.Addresses)
}

// mtusDiffer reports whether a sets an MTU that b does not.
func mtusDiffer(a, b *spec.Config) bool {
	return slices.ContainsFunc(a.Interfaces, func(i spec.Interface) bool {
		other := interfaceOf(b, i.MAC)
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
	network, request, reply := "ip4:1", icmp.Type(ipv4.ICMPTypeEcho), icmp.Type(ipv4.ICMPTypeEchoReply)
	if address.Is6() {
		network, request, reply = "ip6:58", ipv6.ICMPTypeEchoRequest, ipv6.ICMPTypeEchoReply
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
