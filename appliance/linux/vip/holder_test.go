package vip

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"roost/appliance/spec"
)

const (
	holderEnv  = "ROOST_FLOAT_HOLDER" // addresses that this process is to hold
	startedEnv = "ROOST_FLOAT_BEFORE" // addresses that it has before
)

// TestMain lets this program be a holder in a network namespace, so that it can be killed.
func TestMain(m *testing.M) {
	if text, ok := os.LookupEnv(holderEnv); ok {
		os.Exit(beHolder(strings.Fields(os.Getenv(startedEnv)), strings.Fields(text)))
	}
	os.Exit(m.Run())
}

// beHolder holds addresses until the process is told to end, and prints what its trouble is whenever that changes.
func beHolder(before, addresses []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	h := New(slog.New(slog.NewTextHandler(os.Stderr, nil)))
	var owned []netip.Addr
	for _, text := range before {
		owned = append(owned, netip.MustParsePrefix(text).Addr())
	}
	if netip.MustParsePrefix(addresses[0]).IsSingleIP() {
		bePool(ctx, owned, addresses)
		return 0
	}
	h.Inherit(owned)
	h.Configure(&spec.Config{SiteAddresses: addresses})
	go func() {
		said := ""
		for ctx.Err() == nil {
			now := fmt.Sprint(h.Err(), " owns ", h.Owned())
			if now != said {
				fmt.Println(now)
				said = now
			}
			time.Sleep(20 * time.Millisecond)
		}
	}()
	if err := h.Run(ctx); err != nil {
		return 1
	}
	return 0
}

// machine is a network namespace with one interface on the network of the test.
type machine struct {
	t    *testing.T
	ns   netns.NsHandle
	link *netlink.Handle
	nic  netlink.Link
}

// network makes machines on one bridge, which lies in a namespace of its own. Each has the addresses 10.77.0.N/24 and
// fd00:77::N/64, counted from 1.
func network(t *testing.T, count int) []*machine {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	here := must(netns.Get())
	defer here.Close()
	defer func() { check(netns.Set(here)) }()
	namespace := func() (netns.NsHandle, *netlink.Handle) {
		ns := must(netns.New()) // and this thread is in it
		t.Cleanup(func() { ns.Close() })
		link := must(netlink.NewHandleAt(ns))
		t.Cleanup(link.Close)
		return ns, link
	}
	_, hub := namespace()
	bridge := &netlink.Bridge{LinkAttrs: netlink.LinkAttrs{Name: "hub"}}
	check(hub.LinkAdd(bridge))
	check(hub.LinkSetUp(bridge))
	var out []*machine
	for n := range count {
		m := &machine{t: t}
		m.ns, m.link = namespace()
		port := fmt.Sprintf("port%d", n)
		check(hub.LinkAdd(&netlink.Veth{
			LinkAttrs: netlink.LinkAttrs{Name: port}, PeerName: "eth0", PeerNamespace: netlink.NsFd(m.ns),
		}))
		end := must(hub.LinkByName(port))
		check(hub.LinkSetMaster(end, bridge))
		check(hub.LinkSetUp(end))
		m.nic = must(m.link.LinkByName("eth0"))
		check(m.link.LinkSetUp(must(m.link.LinkByName("lo"))))
		for _, own := range []string{fmt.Sprintf("10.77.0.%d/24", n+1), fmt.Sprintf("fd00:77::%d/64", n+1)} {
			a := must(netlink.ParseAddr(own))
			a.Flags = unix.IFA_F_NODAD
			check(m.link.AddrAdd(m.nic, a))
		}
		check(m.link.LinkSetUp(m.nic))
		out = append(out, m)
	}
	return out
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// within runs f in the machine's namespace.
func (m *machine) within(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // for good: the thread ends with this goroutine
		check(netns.Set(m.ns))
		f()
	}()
	<-done
}

// hold starts a holder on the machine. Addresses that the site did not have before are new.
func (m *machine) hold(before string, addresses ...string) (process *exec.Cmd, said func(want string)) {
	m.t.Helper()
	c := exec.Command(must(os.Executable()))
	c.Env = append(os.Environ(), holderEnv+"="+strings.Join(addresses, " "), startedEnv+"="+before)
	c.Stderr = os.Stderr
	out := must(c.StdoutPipe())
	m.within(func() { check(c.Start()) })
	m.t.Cleanup(func() { c.Process.Kill(); c.Wait() })
	text := make(chan string, 64)
	go func() {
		b := make([]byte, 4096)
		for n, err := out.Read(b); err == nil; n, err = out.Read(b) {
			text <- string(b[:n])
		}
		close(text)
	}()
	return c, func(want string) {
		m.t.Helper()
		all := ""
		for part := range text {
			all += part
			if strings.Contains(all, want) {
				return
			}
		}
		m.t.Fatalf("the holder ended and said %q, want %q", all, want)
	}
}

// await waits until the machine has an address, or has it no more.
func (m *machine) await(address string, want bool) {
	m.t.Helper()
	for began := time.Now(); m.has(address) != want; time.Sleep(5 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			m.t.Fatalf("has %s: %v, want %v", address, !want, want)
		}
	}
}

func (m *machine) has(address string) bool {
	ip := netip.MustParsePrefix(address).Addr().AsSlice()
	list := must(m.link.AddrList(m.nic, netlink.FAMILY_ALL))
	return slices.ContainsFunc(list, func(a netlink.Addr) bool { return a.IP.Equal(ip) })
}

// serve answers connections on the machine with its name.
func (m *machine) serve(name string) {
	m.within(func() {
		l := must(net.Listen("tcp", ":7443"))
		m.t.Cleanup(func() { l.Close() })
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				fmt.Fprint(c, name)
				c.Close()
			}
		}()
	})
}

// reach asks at an address until a machine of that name answers, and returns how long nobody of that name did.
func (m *machine) reach(address, name string) time.Duration {
	m.t.Helper()
	target := net.JoinHostPort(netip.MustParsePrefix(address).Addr().String(), "7443")
	began := time.Now()
	got := ""
	for got != name && time.Since(began) < time.Minute {
		m.within(func() {
			c, err := net.DialTimeout("tcp", target, 50*time.Millisecond)
			if err != nil {
				return
			}
			defer c.Close()
			b := make([]byte, 16)
			check(c.SetDeadline(time.Now().Add(100 * time.Millisecond)))
			n, _ := c.Read(b)
			got = string(b[:n])
		})
	}
	if got != name {
		m.t.Fatalf("%s answers at %s, want %s", got, target, name)
	}
	return time.Since(began)
}

var siteAddresses = []string{"10.77.0.100/24", "fd00:77::100/64"}

// TestMoves lets an address move between two controllers: in order, and after the first was killed.
func TestMoves(t *testing.T) {
	t.Parallel()
	for _, address := range siteAddresses {
		t.Run(address, func(t *testing.T) {
			t.Parallel()
			m := network(t, 3)
			a := m[0]
			b := m[1]
			client := m[2]
			a.serve("a")
			b.serve("b")
			first, _ := a.hold(address, address)
			client.reach(address, "a")
			check(first.Process.Signal(unix.SIGTERM))
			second, _ := b.hold(address, address)
			t.Logf("in order, and with the start of a process: not reachable for %s", client.reach(address, "b"))
			check(first.Wait())
			if a.has(address) {
				t.Error("the former controller keeps the address")
			}

			check(second.Process.Kill())
			second.Wait()
			killed := time.Now()
			a.hold(address, address)
			t.Logf("after a crash, and with the start of a process: not reachable for %s", client.reach(address, "a"))
			b.await(address, false)
			t.Logf("the kernel removed it %s after the crash; its lifetime is %s", time.Since(killed), lifetime)
			client.reach(address, "a")
		})
	}
}

// TestDuplicate starts as after a takeover from a controller that had another address. It refuses the new one, which
// another machine has, and takes it once that machine is gone.
func TestDuplicate(t *testing.T) {
	t.Parallel()
	for n, address := range siteAddresses {
		t.Run(address, func(t *testing.T) {
			t.Parallel()
			m := network(t, 2)
			a := m[0]
			other := m[1]
			taken := must(netlink.ParseAddr(address))
			taken.Flags = unix.IFA_F_NODAD
			check(other.link.AddrAdd(other.nic, taken))
			changes := a.additions(address)
			_, said := a.hold([]string{"10.99.0.1/24", "fd99::1/64"}[n], address)
			said("the machine with the MAC address " + other.nic.Attrs().HardwareAddr.String() + " has it, too")
			if a.has(address) || len(changes) > 0 {
				t.Error("the holder has taken it all the same")
			}
			check(other.link.AddrDel(other.nic, taken))
			<-changes
			said("<nil> owns [" + netip.MustParsePrefix(address).Addr().String() + "]")
		})
	}
}

// additions returns a channel that gets a token when the machine adds an address.
func (m *machine) additions(address string) <-chan struct{} {
	updates := make(chan netlink.AddrUpdate)
	added := make(chan struct{}, 1)
	done := make(chan struct{})
	check(netlink.AddrSubscribeAt(m.ns, updates, done))
	m.t.Cleanup(func() { close(done) })
	go func() {
		for u := range updates {
			if u.NewAddr && u.LinkAddress.IP.Equal(netip.MustParsePrefix(address).Addr().AsSlice()) && len(added) == 0 {
				added <- struct{}{}
			}
		}
	}()
	return added
}

// TestLateDuplicate gives an address up that another machine turns out to have after a takeover.
func TestLateDuplicate(t *testing.T) {
	t.Parallel()
	m := network(t, 2)
	a := m[0]
	other := m[1]
	_, said := a.hold(siteAddresses[0], siteAddresses[0])
	said("owns [10.77.0.100]")
	a.await(siteAddresses[0], true)
	check(other.link.AddrAdd(other.nic, must(netlink.ParseAddr(siteAddresses[0]))))
	a.await(siteAddresses[0], false)
	said("owns []")
}

// TestRemoved puts an address back that somebody removed, and says so when there is no place for it.
func TestRemoved(t *testing.T) {
	t.Parallel()
	m := network(t, 1)
	a := m[0]
	joined := strings.Join(siteAddresses, " ")
	a.hold(joined, siteAddresses...)
	for _, address := range siteAddresses {
		a.await(address, true)
		prefix := netip.MustParsePrefix(address).Addr()
		check(a.link.AddrDel(a.nic, must(netlink.ParseAddr(fmt.Sprintf("%s/%d", prefix, prefix.BitLen())))))
		removed := time.Now()
		a.await(address, true)
		t.Logf("%s was away for %s", address, time.Since(removed))
	}
	_, said := a.hold("10.78.0.100/24", "10.78.0.100/24")
	said("no interface of this controller has an address in 10.78.0.0/24")
}

func FuzzClaims(f *testing.F) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	for _, text := range []string{"10.77.0.100", "fd00:77::100"} {
		address := netip.MustParseAddr(text)
		p := packetsOf(address)
		for _, build := range []func(netip.Addr, net.HardwareAddr) (*message, error){p.probe, p.announcement} {
			m := must(build(address, mac))
			f.Add(m.content)
			f.Add(m.content[:len(m.content)-3])
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, text := range []string{"10.77.0.100", "fd00:77::100"} {
			address := netip.MustParseAddr(text)
			claims, probes := packetsOf(address).claims(b, address)
			if (claims || probes) && !strings.Contains(string(b), string(address.AsSlice())) {
				t.Errorf("%x claims %s, which is not in it", b, address)
			}
			if claims && probes {
				t.Errorf("%x both has and asks for %s", b, address)
			}
		}
	})
}

// TestPackets reads what it wrote.
func TestPackets(t *testing.T) {
	mac := net.HardwareAddr{2, 0, 0, 0, 0, 1}
	for _, text := range []string{"10.77.0.100", "fd00:77::100"} {
		address := netip.MustParseAddr(text)
		p := packetsOf(address)
		if claims, probes := p.claims(must(p.announcement(address, mac)).content, address); !claims || probes {
			t.Errorf("announcement of %s: claims %v, probes %v", address, claims, probes)
		}
		if claims, probes := p.claims(must(p.probe(address, mac)).content, address); claims || !probes {
			t.Errorf("question for %s: claims %v, probes %v", address, claims, probes)
		}
		if claims, probes := p.claims(must(p.announcement(address.Next(), mac)).content, address); claims || probes {
			t.Errorf("another address than %s: claims %v, probes %v", address, claims, probes)
		}
	}
}
