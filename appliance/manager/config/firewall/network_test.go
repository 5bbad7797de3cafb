package firewall

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"roost/appliance/linux"
)

// Addresses in the network of a test. The host has the first two, and the outside has the others.
const (
	self, self6         = "10.77.0.2", "fd00:77::2"
	peer, peer6         = "10.77.0.3", "fd00:77::3"
	stranger, stranger6 = "198.51.100.7", "2001:db8::7"
	neighbor, office    = "10.77.0.99", "192.0.2.7"
	router, remotePod   = "203.0.113.1", "10.244.1.5"
)

// namespace is a private network namespace, and its [Machine].
type namespace struct {
	t      *testing.T
	handle netns.NsHandle
}

// onThread calls f on a thread that ends with it.
func onThread(f func() error) error {
	done := make(chan error)
	go func() { runtime.LockOSThread(); done <- f() }()
	return <-done
}

func newNamespace(t *testing.T) *namespace {
	if os.Getuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	n := &namespace{t: t}
	must(t, onThread(func() (err error) { n.handle, err = netns.New(); return err }))
	t.Cleanup(func() { n.handle.Close() })
	return n
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (n *namespace) do(f func() error) error {
	return onThread(func() error {
		if err := netns.Set(n.handle); err != nil {
			return err
		}
		return f()
	})
}

func (n *namespace) Load(ctx context.Context, program string) error {
	return n.do(func() error { return linux.Machine{}.Load(ctx, program) })
}

func (n *namespace) Run(ctx context.Context, input []byte, name string, args ...string) (out []byte, err error) {
	err = n.do(func() error { out, err = linux.Machine{}.Run(ctx, input, name, args...); return err })
	return out, err
}

func (n *namespace) sh(script string) string {
	n.t.Helper()
	out, err := n.Run(n.t.Context(), nil, "sh", "-ec", script)
	must(n.t, err)
	return strings.TrimSpace(string(out))
}

// attach returns a new namespace with addresses, at the other end of a new link.
func (n *namespace) attach(link string, addresses ...string) *namespace {
	other := newNamespace(n.t)
	const noDAD = "echo 0 >/proc/sys/net/ipv6/conf/default/accept_dad; ip link set lo up;"
	other.sh(noDAD)
	n.sh(noDAD + fmt.Sprintf("ip link add %s up type veth peer name eth0 netns /proc/%d/fd/%d",
		link, os.Getpid(), int(other.handle)))
	other.configure("eth0", addresses...)
	return other
}

func (n *namespace) configure(link string, addresses ...string) {
	n.sh(fmt.Sprintf("ip link set %s up; for a in %s; do ip address add $a dev %[1]s; done; "+
		"ip route add default dev %[1]s; ip -6 route add default dev %[1]s", link, strings.Join(addresses, " ")))
}

func newNetwork(t *testing.T) (host, outside *namespace) {
	host = newNamespace(t)
	outside = host.attach("eth0", peer, peer6, stranger, stranger6, neighbor, office, router, remotePod)
	host.configure("eth0", self, self6)
	return host, outside
}

// serve runs echo servers for TCP and UDP.
func (n *namespace) serve(address string, ports ...int) {
	for _, port := range ports {
		var streams net.Listener
		var packets net.PacketConn
		at := net.JoinHostPort(address, fmt.Sprint(port))
		must(n.t, n.do(func() (err error) { streams, err = net.Listen("tcp", at); return err }))
		must(n.t, n.do(func() (err error) { packets, err = net.ListenPacket("udp", at); return err }))
		n.t.Cleanup(func() { streams.Close(); packets.Close() })
		go func() {
			for c, err := streams.Accept(); err == nil; c, err = streams.Accept() {
				go func() { defer c.Close(); _, _ = io.Copy(c, c) }()
			}
		}()
		go func() {
			b := make([]byte, 1<<13)
			for size, from, err := packets.ReadFrom(b); err == nil; size, from, err = packets.ReadFrom(b) {
				_, _ = packets.WriteTo(b[:size], from)
			}
		}()
	}
}

// probe is a connection, and whether it must work.
type probe struct {
	from, protocol string
	port           int
	works          bool
}

// timeout is short only for a probe that must fail, so a slow computer fails no test.
func (p probe) timeout() time.Duration {
	return map[bool]time.Duration{true: 20 * time.Second, false: 150 * time.Millisecond}[p.works]
}

func (n *namespace) dial(to string, p probe) (c net.Conn, err error) {
	dialer := net.Dialer{Timeout: p.timeout(), LocalAddr: &net.TCPAddr{IP: net.ParseIP(p.from)}}
	if p.protocol == "udp" {
		dialer.LocalAddr = &net.UDPAddr{IP: net.ParseIP(p.from)}
	}
	if to == self && netip.MustParseAddr(p.from).Is6() {
		to = self6
	}
	err = n.do(func() error { c, err = dialer.Dial(p.protocol, net.JoinHostPort(to, fmt.Sprint(p.port))); return err })
	return c, err
}

// echo exchanges a message that needs fragments.
func (p probe) echo(c net.Conn) error {
	b := make([]byte, 2000)
	_ = c.SetDeadline(time.Now().Add(p.timeout()))
	_, err := c.Write(b)
	if err == nil {
		_, err = io.ReadFull(c, b)
	}
	return err
}

func (n *namespace) expect(step, to string, probes ...probe) {
	var all sync.WaitGroup
	defer all.Wait()
	for _, p := range probes {
		all.Go(func() {
			c, err := n.dial(to, p)
			if err == nil {
				defer c.Close()
				if p.works || p.protocol == "udp" {
					err = p.echo(c)
				}
			}
			if p.works && err != nil || !p.works && !os.IsTimeout(err) {
				n.t.Errorf("%s: %+v: %v", step, p, err)
			}
		})
	}
}
