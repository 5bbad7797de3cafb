package probe

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/arp"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"roost/appliance/spec"
)

func TestRefusedAddress(t *testing.T) {
	const table = "fe800000000000005054000000000001 02 40 20 80 eno1\n20010db8000000000000000000000002 02 40 00 88 eno1\nshort\n"
	if got := duplicateAddress(table, "eno1"); got != "2001:db8::2" {
		t.Errorf("refused %q", got)
	}
	if got := duplicateAddress(table, "eno2"); got != "" {
		t.Errorf("refused %q at another interface", got)
	}
}

// TestNeighbours has a network of two interfaces, in a namespace of its own.
func TestNeighbours(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root, for a network namespace")
	}
	runtime.LockOSThread() // for good: the thread ends with this test
	ns, err := netns.New()
	if err != nil {
		t.Fatal(err)
	}
	defer ns.Close()
	ours := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	theirs := net.HardwareAddr{2, 0, 0, 0, 0, 2}
	pair := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "ours", HardwareAddr: ours}, PeerName: "theirs",
		PeerHardwareAddr: theirs}
	if err := netlink.LinkAdd(pair); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"ours", "theirs"} {
		link, err := netlink.LinkByName(name)
		if err == nil {
			err = netlink.LinkSetUp(link)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	testEvents(t, ns)
	testConflict(t, ours, theirs)
	testGateway(t)
}

// testEvents has another program cut a link. The subscription belongs to the namespace of this thread.
func testEvents(t *testing.T, ns netns.NsHandle) {
	other, err := netlink.NewHandleAt(ns)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	link, err := other.LinkByName("theirs")
	if err != nil {
		t.Fatal(err)
	}
	h := newHost(t, nil)
	h.Contained = true
	ctx, cancel := context.WithCancel(t.Context())
	changed := make(chan struct{}, 1)
	ended := make(chan error, 1)
	go func() {
		defer cancel()
		for { // the first ones may be before the subscription
			if err := errors.Join(other.LinkSetDown(link), other.LinkSetUp(link)); err != nil {
				ended <- err
				return
			}
			select {
			case <-changed:
				ended <- nil
				return
			case <-time.After(10 * time.Millisecond):
			}
		}
	}()
	if err := h.followLinks(ctx, changed); err != nil {
		t.Error(err)
	}
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

func testConflict(t *testing.T, ours, theirs net.HardwareAddr) {
	h := newHost(t, nic("ours", ours.String(), "1", nil))
	h.config.Interfaces = []spec.Interface{{MAC: ours.String(), Addresses: []string{"192.0.2.7/24", "2001:db8::1/64"}}}
	l := &conflictProbe{probes: h.Probes}
	h.want("alone", h.after(0, l.check))
	say := func(mac net.HardwareAddr, address string) {
		t.Helper()
		from := netip.MustParseAddr(address)
		p, err := arp.NewPacket(arp.OperationRequest, mac, from, make(net.HardwareAddr, 6),
			netip.MustParseAddr("192.0.2.1"))
		if err != nil {
			t.Fatal(err)
		}
		b, err := p.MarshalBinary()
		if err != nil {
			t.Fatal(err)
		}
		link, err := net.InterfaceByName("theirs")
		if err != nil {
			t.Fatal(err)
		}
		socket, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(socket)
		to := &unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_ARP), Ifindex: link.Index, Halen: 6}
		copy(to.Addr[:], []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff})
		if err := unix.Sendto(socket, b, 0, to); err != nil {
			t.Fatal(err)
		}
	}
	say(theirs, "192.0.2.8")
	say(ours, "192.0.2.7") // another interface of this host
	h.want("neighbours", h.after(time.Minute, l.check))
	say(theirs, "192.0.2.7")
	h.want("a second one", h.after(time.Minute, l.check),
		"major address-conflict link/ours: worker-0: 02:00:00:00:00:02 also uses 192.0.2.7")
	h.want("later", h.after(conflictReportTime, l.check))
}

// testGateway has the kernel look for a router that is not there.
func testGateway(t *testing.T) {
	link, err := netlink.LinkByName("ours")
	if err != nil {
		t.Fatal(err)
	}
	address := &net.IPNet{IP: net.IPv4(192, 0, 2, 7), Mask: net.CIDRMask(24, 32)}
	router := net.IPv4(192, 0, 2, 1)
	if err := errors.Join(
		netlink.AddrAdd(link, &netlink.Addr{IPNet: address}),
		netlink.RouteAdd(&netlink.Route{LinkIndex: link.Attrs().Index, Gw: router}),
	); err != nil {
		t.Fatal(err)
	}
	updates := make(chan netlink.NeighUpdate, 16)
	done := make(chan struct{})
	defer close(done)
	if err := netlink.NeighSubscribe(updates, done); err != nil {
		t.Fatal(err)
	}
	h := newHost(t, map[string]string{"proc/net": "-> /proc/thread-self/net"})
	l := &gatewayProbe{probes: h.Probes, resolve: resolveNeighbor}
	h.want("nobody looked for it", h.after(0, l.check))
	for u := range updates {
		if u.IP.Equal(router) && u.State == netlink.NUD_FAILED {
			break
		}
	}
	known := netlink.Neigh{
		LinkIndex: link.Attrs().Index, IP: net.IPv4(192, 0, 2, 2), State: netlink.NUD_STALE,
		HardwareAddr: net.HardwareAddr{2, 0, 0, 0, 0, 9},
	}
	if err := errors.Join(
		netlink.NeighSet(&known), resolveNeighbor(gateway{"ours", netip.MustParseAddr("192.0.2.2")}),
	); err != nil {
		t.Fatal(err)
	}
	list, err := netlink.NeighList(known.LinkIndex, netlink.FAMILY_V4)
	if err != nil || !slices.ContainsFunc(list, func(n netlink.Neigh) bool {
		return n.IP.Equal(known.IP) && n.HardwareAddr.String() == known.HardwareAddr.String() &&
			n.State != netlink.NUD_STALE
	}) {
		t.Errorf("a router that was there is not looked for, or forgotten: %v, %v", list, err)
	}
	if got := h.after(0, l.check); !strings.Contains(got, "gateway 192.0.2.1 does not respond") {
		t.Errorf("a router that is not there: %q", got)
	}
}
