package config

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netns"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/spec"
)

// wired is a host whose eth0 is connected through a switch to a peer at 10.77.0.2. The test's process is the host.
type wired struct {
	*testing.T
	namespaces map[string]netns.NsHandle // switch, peer
}

// wire runs the test again in network and mount namespaces of its own, and returns nil in the original process.
func wire(t *testing.T) *wired {
	const variable = "ROOST_TEST_WIRED"
	if os.Geteuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	if os.Getenv(variable) == "" {
		t.Parallel()
		child := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=3m")
		child.Env = append(os.Environ(), variable+"=1")
		child.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("%v\n%s", err, out)
		}
		return nil
	}
	w := &wired{t, map[string]netns.NsHandle{}}
	w.check(syscall.Mount("tmpfs", "/run", "tmpfs", 0, "mode=755"))
	for _, name := range []string{"switch", "peer"} {
		w.ip("netns add " + name)
		handle, err := netns.GetFromName(name)
		w.check(err)
		w.namespaces[name] = handle
	}
	// Without gso_max_segs, a veth pair passes segments of any size.
	w.ip("link set lo up", "-n switch link add hub up mtu 9000 type bridge",
		"link add eth0 address 52:54:00:00:00:01 gso_max_segs 1 type veth peer name host netns switch",
		"-n peer link add eth0 up gso_max_segs 1 type veth peer name other netns switch",
		"-n switch link set host up master hub", "-n switch link set other up master hub",
		"-n peer address add 10.77.0.2/24 dev eth0")
	return w
}

func (w *wired) check(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *wired) ip(commands ...string) (output string) {
	w.Helper()
	for _, command := range commands {
		out, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput()
		output = string(out)
		if err != nil {
			w.Fatalf("ip %s: %v: %s", command, err, out)
		}
	}
	return output
}

// await waits until the output of an ip command contains a text.
func (w *wired) await(command, text string) {
	w.Helper()
	w.Logf("awaiting %q in ip %s", text, command)
	for !strings.Contains(w.ip(command), text) {
		time.Sleep(50 * time.Millisecond)
	}
}

// daemon starts a program, and returns the function that ends it.
func (w *wired) daemon(argv ...string) func() {
	command := exec.Command(argv[0], argv[1:]...)
	command.Stderr = w.Output()
	w.check(command.Start())
	stop := func() { command.Process.Kill(); command.Wait() }
	w.Cleanup(stop)
	return stop
}

// controller serves what controllers of all releases serve, in a namespace or else on the host, and returns a client.
func (w *wired) controller(namespace, address string) *client.Client {
	key, err := certificate.NewKey()
	w.check(err)
	template := &x509.Certificate{
		DNSNames: []string{client.ServerName}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	w.check(err)
	root, err := x509.ParseCertificate(der)
	w.check(err)
	var listener net.Listener
	listening := make(chan error)
	go func() {
		runtime.LockOSThread() // the thread ends with this goroutine
		if namespace != "" {
			err = netns.Set(w.namespaces[namespace])
		}
		if err == nil {
			listener, err = net.Listen("tcp", address+":7443")
		}
		listening <- err
	}()
	w.check(<-listening)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /v1/openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Write(make([]byte, 1<<17))
	})
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, fmt.Sprintf(`{"kind": %q, "detail": "no such route"}`, api.NotFound), http.StatusNotFound)
	})
	server := &http.Server{Handler: mux, MaxHeaderBytes: 32 << 10, TLSConfig: &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
	}}
	go server.ServeTLS(listener, "", "")
	w.Cleanup(func() { server.Close() })
	site, err := client.New(client.Config{URL: "https://" + address + ":7443", Root: []byte(certificate.Encode(root))})
	w.check(err)
	return site
}

func (w *wired) switchMTU(mtu int) {
	w.ip(fmt.Sprint("-n switch link set host mtu ", mtu), fmt.Sprint("-n switch link set other mtu ", mtu))
}

// TestFullSizePackets fails the check of the path to a controller if either direction loses only the largest packets.
func TestFullSizePackets(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	w.ip("link set eth0 up mtu 9000", "address add 10.77.0.3/24 dev eth0", "-n peer link set eth0 mtu 9000")
	site := w.controller("peer", "10.77.0.2")
	w.switchMTU(9000)
	if controller, err := site.CheckPath(t.Context()); err != nil || controller.String() != "10.77.0.2" {
		t.Fatalf("with jumbo frames: %v, %v", controller, err)
	}
	w.switchMTU(8900)
	for _, small := range []string{
		"route %s 10.77.0.2 dev eth0 advmss 1400", "-n peer route %s 10.77.0.3 dev eth0 advmss 1400",
	} {
		w.ip(fmt.Sprintf(small, "add"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		if _, err := site.CheckPath(ctx); err == nil {
			t.Errorf("it passes with ip %s", small)
		}
		cancel()
		w.ip(fmt.Sprintf(small, "delete"))
	}
}

// TestVerifyOnActiveController verifies the network of a host that is its own controller.
func TestVerifyOnActiveController(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	w.ip("link set eth0 up mtu 9000", "address add 10.77.0.3/24 dev eth0")
	w.controller("peer", "10.77.0.2")
	peers := []netip.AddrPort{netip.MustParseAddrPort("10.77.0.2:7443")}
	kernel := &Kernel{Site: w.controller("", "10.77.0.3"), Controller: true}
	former := &spec.Config{Interfaces: static(1, "10.77.0.3/24")}
	next := clone(former)
	next.Interfaces[0].MTU = 9000
	verify := func(what, want string) {
		t.Helper()
		err := kernel.Verify(t.Context(), former, next, peers)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", what, err, want)
		}
	}
	verify("the peer has the switch's MTU", "")
	w.ip("-n peer link set eth0 mtu 9000")
	w.switchMTU(8990)
	verify("the peer has jumbo frames, too", "10.77.0.2 answers small packets but not full-size ones")
	w.switchMTU(9000)
	next.Interfaces[0].Gateway = "10.77.0.2"
	verify("and the switch", "")
	next.Interfaces[0].Gateway = "10.77.0.1"
	verify("a wrong gateway", "gateway 10.77.0.1 does not answer")
	former.Interfaces[0].Gateway = "10.77.0.1"
	verify("the same gateway as before", "")
	next.Interfaces[0].Gateway = ""
	peers = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.1:22")}
	verify("no route to the peer", "no other host")
}

// TestGatewayOfWorker refuses a silent gateway in place of one that answered.
func TestGatewayOfWorker(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	w.ip("link set eth0 up", "address add 10.77.0.3/24 dev eth0")
	kernel := &Kernel{Site: w.controller("peer", "10.77.0.2")}
	former := &spec.Config{Revision: 1, Interfaces: static(1, "10.77.0.3/24")}
	next := clone(former)
	next.Interfaces[0].Gateway = "10.77.0.1"
	if err := kernel.Verify(t.Context(), former, next, kernel.Peers(t.Context())); err != nil {
		t.Errorf("without a router: %v", err)
	}
	w.ip("route add default via 10.77.0.2")
	former.Interfaces[0].Gateway = "10.77.0.2"
	err := kernel.Verify(t.Context(), former, next, kernel.Peers(t.Context()))
	if !strings.Contains(fmt.Sprint(err), "gateway 10.77.0.1 does not answer") {
		t.Errorf("with a router: %v", err)
	}
	worker := &api.Host{}
	worker.Personality = "worker"
	if got := fmt.Sprint(networkWarnings(worker, former, next)); !strings.Contains(got, "the gateway 10.77.0.1") {
		t.Errorf("the plan has %s", got)
	}
}

// TestNICs finds the NIC in the controller's subnet, and the port of a bridge.
func TestNICs(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	w.ip("address add 10.77.0.3/24 dev eth0", "address add 10.78.0.3/24 dev eth0", "link add br0 type bridge",
		"link add eth1 master br0 type veth peer name end netns switch")
	nics, err := (&Kernel{Site: w.controller("peer", "10.77.0.2"), Contained: true}).NICs()
	if err != nil || len(nics) != 2 || fmt.Sprint(nics[0].Site, nics[1].Site) != "[10.77.0.3/24] []" ||
		nics[0].Port || !nics[1].Port {
		t.Errorf("%+v, %v", nics, err)
	}
}

// networkd returns an agent that applies configurations with the real systemd-networkd.
func (w *wired) networkd() *Agent {
	root := w.TempDir()
	stop := func() {}
	w.check(syscall.Mount("tmpfs", "/etc/systemd", "tmpfs", 0, "mode=755"))
	w.check(os.MkdirAll("/run/systemd", 0o755))
	a := agent(memory{}, func(_ context.Context, c *spec.Config) error {
		stop()
		w.check(Write(root, c, nil, slog.New(slog.DiscardHandler)))
		w.check(os.RemoveAll("/etc/systemd/network"))
		w.check(os.Mkdir("/etc/systemd/network", 0o755))
		files, _ := filepath.Glob(filepath.Join(root, "etc/systemd/network/*"))
		for _, file := range files { // a veth has no permanent address, and is of a kind
			text, err := os.ReadFile(file)
			w.check(err)
			text = bytes.ReplaceAll(bytes.ReplaceAll(text, []byte("PermanentMAC"), []byte("MAC")), []byte("!*"), nil)
			w.check(os.WriteFile(strings.TrimPrefix(file, root), text, 0o644))
		}
		stop = w.daemon("/lib/systemd/systemd-networkd")
		return nil
	})
	w.check(syscall.Mount("sysfs", "/sys", "sysfs", syscall.MS_RDONLY, "")) // so it does not wait for udev
	a.Network = &Kernel{Site: w.controller("peer", "10.77.0.2"), Contained: true}
	a.Reconcile = func(string, []api.Condition) {}
	return a
}

// TestNetworkd sets a gateway outside the subnet and an MTU, and removes the MTU again.
func TestNetworkd(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	w.ip("link set eth0 mtu 1450")
	a := w.networkd()
	c := &spec.Config{Revision: 1, Hostname: "w", Interfaces: static(1, "10.79.0.40/32")}
	c.Interfaces[0].Gateway = "10.77.0.2"
	c.Interfaces[0].MTU = 9000
	a.order(t, c)
	w.await("route", "default via 10.77.0.2")
	w.await("link show eth0", "mtu 9000")
	a.order(t, &spec.Config{Revision: 2, Hostname: "w", Interfaces: static(1, "10.77.0.3/24")})
	w.await("address", "10.77.0.3/24")
	if link := w.ip("link show eth0"); a.lastErr != nil || !strings.Contains(link, "mtu 1450") {
		t.Errorf("%v: %s", a.lastErr, link)
	}
}

// TestReplacedNIC starts a host whose NIC has another MAC address than its configuration names.
func TestReplacedNIC(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	w.daemon("ip", "netns", "exec", "peer", "dnsmasq", "--no-daemon", "--conf-file=/dev/null", "--port=0", "--no-ping",
		"--leasefile-ro", "--dhcp-range=10.77.0.130,10.77.0.130")
	a := w.networkd()
	a.order(t, &spec.Config{Revision: 1, Hostname: "w", Interfaces: static(9, "10.77.0.3/24")})
	w.await("link show eth0", "LOWER_UP")
	a.appliedAt = a.appliedAt.Add(-fallbackDelay)
	a.Review(t.Context())
	w.await("address", "10.77.0.130/24")
	w.await("address", "10.77.0.3/24")
	if _, err := a.Network.(*Kernel).Site.CheckPath(t.Context()); err != nil {
		t.Error(err)
	}
}
