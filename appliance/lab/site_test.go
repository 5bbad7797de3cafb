package lab

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"roost/appliance/lab/uplink"
	"roost/images/sleep"
)

// TestSites has a client behind each kind of uplink, and a server outside that returns the client's address.
func TestSites(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	dir := t.TempDir()
	l, err := Up(t.Context(), Config{Name: "twan", Dir: filepath.Join(dir, "twan")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Down() })
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.WriteString(w, r.RemoteAddr)
	}))
	server.Listener.Close()
	server.Listener = listenIn(t, l.network)
	server.StartTLS()
	defer server.Close()
	var daemons []int
	for i, proxy := range []uplink.Proxy{"", uplink.Tunnel, uplink.Inspect} {
		site, err := l.AddSite(t.Context(), i+1, Uplink{Proxy: proxy})
		if err != nil {
			t.Fatal(err)
		}
		daemons = append(daemons, readPID(site.Path("uplink.pid"), site.dir))
		machine := addClient(t, site)
		public := fmt.Sprint(sitePrefix, i+1)
		source, state := getFrom(t, machine, proxy != "")
		inspected := !state.PeerCertificates[0].Equal(server.Certificate())
		if !strings.HasPrefix(source, public+":") || inspected != (proxy == uplink.Inspect) {
			t.Errorf("proxy %q: the server saw %s; inspected: %v", proxy, source, inspected)
		}
		if proxy != "" && reaches(machine, PublicAddress) {
			t.Errorf("proxy %q can be bypassed", proxy)
		}
		listenIn(t, site.network)
		if reaches(l.network, public) {
			t.Errorf("proxy %q: a connection from outside was accepted", proxy)
		}
	}
	if _, err := l.AddSite(t.Context(), 1, Uplink{}); err == nil || len(l.Sites()) != 3 {
		t.Errorf("a site was added twice: %v; there are %d", err, len(l.Sites()))
	}
	if err := l.Down(); err != nil {
		t.Fatal(err)
	}
	for _, pid := range daemons {
		if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)); pid == 0 || len(name) > 0 {
			t.Errorf("uplink %d remains, or never ran", pid)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v remains: %v", left, err)
	}
}

func TestOutside(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	dir := t.TempDir()
	l, err := Up(t.Context(), Config{Name: "tout", Dir: filepath.Join(dir, "tout")})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Down() })
	machine := addClient(t, l)
	outside, err := l.AddOutside(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	listenIn(t, outside.network)
	listenIn(t, l.network)
	if !reaches(machine, PublicAddress) || !reaches(l.network, PublicAddress) {
		t.Error("the lab does not reach the outside")
	}
	if reaches(outside.network, sitePrefix+"1") {
		t.Error("a connection from outside was accepted")
	}
	if err := l.Down(); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v remains: %v", left, err)
	}
}

// addClient returns a network namespace with a cable to the lab, which is its gateway.
func addClient(t *testing.T, l *Lab) network {
	const script = `ip netns add $1
		ip -n $2 link add client up master $3 type veth peer name eth0 netns $1
		ip -n $1 link set eth0 up; ip -n $1 address add $4/24 dev eth0; ip -n $1 route add default via $5`
	n := network{name: l.Namespace() + "-client"}
	t.Cleanup(func() { n.down() })
	cmd := exec.Command("sh", "-ec", script, "sh", n.name, l.Namespace(), Bridge, Controller, Gateway)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return n
}

func listenIn(t *testing.T, n network) (listener net.Listener) {
	if err := n.do(func() (err error) { listener, err = net.Listen("tcp", ":443"); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener
}

func (n network) dial(ctx context.Context, kind, address string) (conn net.Conn, err error) {
	err = n.do(func() error { conn, err = new(net.Dialer).DialContext(ctx, kind, address); return err })
	return conn, err
}

func reaches(from network, address string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
	defer cancel()
	conn, err := from.dial(ctx, "tcp", address+":443")
	return err == nil && conn.Close() == nil
}

// getFrom returns the response of the server at the public address. It waits until the proxy listens.
func getFrom(t *testing.T, from network, proxied bool) (string, *tls.ConnectionState) {
	transport := &http.Transport{
		DialContext: from.dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true,
	}
	if proxied {
		transport.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: ProxyAddress})
	}
	client := &http.Client{Transport: transport, Timeout: time.Minute}
	for limit := time.Now().Add(time.Minute); ; {
		response, err := client.Get("https://" + PublicAddress)
		if errors.Is(err, syscall.ECONNREFUSED) && time.Now().Before(limit) && sleep.For(t.Context(), time.Second/50) {
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		body, _ := io.ReadAll(response.Body)
		return string(body), response.TLS
	}
}
