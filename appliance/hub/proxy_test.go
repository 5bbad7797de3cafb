package hub_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet"
	"roost/appliance/fleet/link"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/trust"
	"roost/test/scenario"
)

// proxy is one of Debian's proxies on the loopback.
type proxy struct {
	t                  *testing.T
	root, dir, address string
	pem                string // file with a self-signed certificate for localhost, and its key
}

func newProxy(t *testing.T) *proxy {
	p := &proxy{t: t, root: scenario.Programs(t, "proxies"), address: linuxtest.Port(t)}
	p.dir = must(os.MkdirTemp("/tmp", "roost-proxy")) // some of them change to another user
	t.Cleanup(func() { os.RemoveAll(p.dir) })
	check(t, os.Chmod(p.dir, 0o755))
	key := must(certificate.NewKey())
	cert := must(certificate.Issuer{Key: key}.Sign(&x509.Certificate{
		DNSNames: []string{"localhost"}, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature | x509.KeyUsageCertSign,
	}, key.Public(), time.Now(), time.Hour))
	p.pem = p.file("hub.pem", certificate.Encode(cert)+string(must(trust.EncodeKey(key))))
	return p
}

func (p *proxy) file(name, text string) string {
	path := filepath.Join(p.dir, name)
	check(p.t, os.WriteFile(path, []byte(text), 0o644))
	return path
}

// start runs a program until it listens. It ends with the test.
func (p *proxy) start(program string, args ...string) {
	c := exec.Command(filepath.Join(p.root, "usr/sbin", program), args...)
	c.Env = []string{"LD_LIBRARY_PATH=" + strings.Join(must(filepath.Glob(p.root+"/usr/lib/*-linux-gnu")), ":")}
	c.Dir = p.dir
	c.Stdout = p.t.Output()
	c.Stderr = p.t.Output()
	check(p.t, c.Start())
	ended := make(chan error, 1)
	go func() { ended <- c.Wait() }()
	p.t.Cleanup(func() { c.Process.Signal(syscall.SIGTERM); <-ended })
	await(p.t, program, func() (error, bool) {
		if len(ended) > 0 {
			p.t.Fatalf("%s has exited", program)
		}
		conn, err := net.Dial("tcp", p.address)
		return err, err == nil && conn.Close() == nil
	})
}

// manual returns the example below a heading of the manual, with the test's addresses and files.
func (p *proxy) manual(heading, hub, second string) string {
	page := string(must(os.ReadFile("../../docs/fleet/hub.md")))
	text := regexp.MustCompile("(?s)# " + heading + "\n.*?```text\n(.*?)```").FindStringSubmatch(page)[1]
	_, port, _ := net.SplitHostPort(hub)
	text = strings.NewReplacer(
		"192.0.2.1:8443", hub, "192.0.2.2:8443", second, "port 8443", "port "+port,
		"bind :443", "bind "+p.address, "listen 443", "listen "+p.address,
		"/etc/ssl/private/hub.pem", p.pem, "/etc/ssl/certs/hub-ca.pem", p.pem,
	).Replace(text)
	if regexp.MustCompile(`192\.0\.2|[ :]8?443\b[^:]|/etc/`).MatchString(text) {
		p.t.Fatalf("the example has an address or a file that is not the test's:\n%s", text)
	}
	return text
}

// reverse starts the reverse proxy of a section of the manual. Without a timeout, it has those of Debian.
func (p *proxy) reverse(heading, hub string, timeout time.Duration) {
	if heading == "nginx" {
		settings := "access_log off;"
		for _, name := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
			settings += fmt.Sprintf("%s_temp_path %s/%[1]s;", name, p.dir)
		}
		if timeout > 0 {
			settings += fmt.Sprintf("proxy_read_timeout %dms; client_header_timeout %[1]dms;", timeout.Milliseconds())
		}
		p.start("nginx", "-e", "stderr", "-c", p.file("config", fmt.Sprintf(
			"daemon off; master_process off; pid %s/pid; events {} http { %s\n%s }", p.dir, settings,
			p.manual(heading, hub, linuxtest.Port(p.t)))))
		return
	}
	_, defaults, _ := strings.Cut(string(must(os.ReadFile(p.root+"/etc/haproxy/haproxy.cfg"))), "\ndefaults")
	config := "global\nmaxconn 100\ndefaults" + strings.ReplaceAll(defaults, "/etc/", p.root+"/etc/")
	second := hub
	if timeout > 0 { // a health check can fail on a busy computer, so the second server gets none
		config += fmt.Sprintf("timeout client %d\ntimeout server %[1]d\ndefault-server inter 1h\n",
			timeout.Milliseconds())
	} else {
		second = linuxtest.Port(p.t)
		defer p.awaitTimeout() // by then, the checks have found that it is down
	}
	p.start("haproxy", "-db", "-f", p.file("config", config+p.manual(heading, hub, second)))
}

// awaitTimeout returns when the proxy has closed a new connection that is idle.
func (p *proxy) awaitTimeout() {
	conn := must(net.Dial("tcp", p.address))
	began := time.Now()
	defer conn.Close()
	io.Copy(io.Discard, conn)
	p.t.Logf("the proxy has closed an idle connection after %s", time.Since(began).Round(time.Second))
}

// from returns a route whose connections have a source address on the loopback, and are counted.
func from(source string, count *atomic.Int64) link.Route {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(source)}, KeepAlive: -1}
	return link.Route{Dial: func(ctx context.Context, network, address string) (net.Conn, error) {
		count.Add(1)
		return dialer.DialContext(ctx, network, address)
	}}
}

// moveTo gives a fleet whose hub has not run other URLs.
func (f *fixture) moveTo(urls ...string) {
	f.config.Dir = filepath.Join(f.t.TempDir(), "hub")
	check(f.t, f.NewHub(f.config.Dir, urls...))
}

// TestReverseProxies keeps a site and a call idle for longer than the timeout of each proxy. The scenario
// hub-server/postgresql has the shipped times.
func TestReverseProxies(t *testing.T) {
	t.Parallel()
	var running sync.WaitGroup // they only wait, so they need not take turns like parallel tests
	defer running.Wait()
	for _, heading := range []string{"HAProxy", "Without ending TLS", "nginx"} {
		running.Go(func() { t.Run(heading, func(t *testing.T) { testReverseProxy(t, heading, true) }) })
	}
	running.Go(func() { t.Run("no keepalives", func(t *testing.T) { testReverseProxy(t, "HAProxy", false) }) })
}

func testReverseProxy(t *testing.T, heading string, keepalives bool) {
	p := newProxy(t)
	f := newFixture(t, "")
	timeout := scenario.Stretch(2 * time.Second)
	rounds := 1
	f.config.Keepalive = timeout / 20
	if scenario.Is("hub-server/postgresql") {
		timeout = 0
		rounds = 4
		f.config.Keepalive = 0
		f.Timing = fleet.Timing{}
	}
	if !keepalives {
		f.config.Keepalive = -1
	}
	f.config.Proxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	f.moveTo("https://" + p.address)
	f.serve()
	p.reverse(heading, f.address, timeout)
	f.admin = f.connect(f.Admin)
	site := f.site("shop", "shops")
	dials := new(atomic.Int64)
	site.Route = from("127.0.0.2", dials)
	site.Start()
	f.awaitSites("state=connected", 1)
	if !keepalives {
		for before := int64(0); dials.Load() != before; { // until a link outlasts the timeout twice
			before = dials.Load()
			if before > 6 {
				t.Fatalf("the site has not adapted after %d links", before)
			}
			p.awaitTimeout()
			p.awaitTimeout()
		}
		scenario.Figure(t, "links until a site has adapted to HAProxy", fmt.Sprint(dials.Load()))
		return
	}
	call := must(f.admin.Call(t.Context(), "/v1/sites/shop/calls?target=ssh"))
	before := dials.Load()
	defer call.Close()
	for range rounds {
		p.awaitTimeout()
	}
	_, err := call.Write([]byte{1})
	if err == nil {
		_, err = io.ReadFull(call, make([]byte, 1))
	}
	if err != nil || dials.Load() != before {
		t.Errorf("the site has dialed %d more times, and the call has the error %v", dials.Load()-before, err)
	}
	if heading != "Without ending TLS" && f.auditedSource(from("127.0.0.3", dials)) != "127.0.0.3" {
		t.Error("the audit log does not have the client's address")
	}
}

// auditedSource makes a change as the admin, and returns the source in its audit record.
func (f *fixture) auditedSource(route link.Route) string {
	c := link.NewClient(f.Charter.Link(route, tlsPair(must(certificate.SelfSign(f.Admin, "ann", "x", time.Now())),
		f.Admin)))
	defer c.Close()
	check(f.t, c.Do(f.t.Context(), http.MethodPost, "/v1/tickets", nil, nil))
	return get[api.HubPage[api.Record]](f, "/v1/audit?limit=1").Items[0].Source
}

// TestForwardedFor: only the hops of trusted proxies count.
func TestForwardedFor(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	f.config.Proxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.4/31")}
	f.start()
	own := tlsPair(must(certificate.SelfSign(f.Admin, "ann", "x", time.Now())), f.Admin)
	for _, test := range []struct{ source, header, want string }{
		{"127.0.0.2", "192.0.2.1", "127.0.0.2"}, {"127.0.0.4", "", "127.0.0.4"}, {"127.0.0.4", "junk", "127.0.0.4"},
		{"127.0.0.4", "192.0.2.1, 2001:db8::2, 127.0.0.5", "2001:db8::2"},
	} {
		request := must(http.NewRequest(http.MethodPost, "https://"+f.address+"/v1/tickets", nil))
		request.Header.Set("X-Forwarded-For", test.header)
		must((&http.Transport{
			DialContext: from(test.source, new(atomic.Int64)).Dial, DisableKeepAlives: true,
			TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*own}},
		}).RoundTrip(request)).Body.Close()
		if got := get[api.HubPage[api.Record]](f, "/v1/audit?limit=1").Items[0].Source; got != test.want {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}

// squidConfig has Debian's rule for ports, and inspects TLS. %[1]s is the test's directory.
const squidConfig = `acl SSL_ports port 443
http_access deny CONNECT !SSL_ports
http_access allow localhost
http_port %[2]s ssl-bump tls-cert=%[1]s/hub.pem generate-host-certificates=off
ssl_bump bump all
hosts_file %[1]s/hosts
dns_nameservers 127.0.0.1
visible_hostname localhost
error_directory %[1]s/errors
icon_directory %[1]s
err_page_stylesheet /dev/null
mime_table /dev/null
unlinkd_program /bin/true
logfile_daemon /bin/true
pinger_enable off
pid_filename none
access_log none
cache_log /dev/null
shutdown_lifetime 0 seconds
`

// TestSquid omits each setting of the manual in turn, and then has them all.
func TestSquid(t *testing.T) {
	t.Parallel()
	for omitted, want := range map[string]string{
		"acl SSL_ports": "403 (Forbidden): allow the hub's name and port", "http_upgrade": "allow WebSockets",
		"tls_outgoing": "does not trust its certificate", "nothing": "",
	} {
		t.Run(omitted, func(t *testing.T) {
			t.Parallel()
			p := newProxy(t)
			f := newFixture(t, "")
			pair := must(tls.LoadX509KeyPair(p.pem, p.pem))
			f.config.Certificate = func() (*tls.Certificate, error) { return &pair, nil }
			f.moveTo("https://" + strings.Replace(f.address, "127.0.0.1", "localhost", 1))
			f.start()
			check(t, os.CopyFS(p.dir+"/errors", os.DirFS(p.root+"/usr/share/squid/errors/templates")))
			p.file("hosts", "127.0.0.1 localhost\n")
			config := fmt.Sprintf(squidConfig, p.dir, p.address) +
				strings.Replace(p.manual("Squid", f.address, ""), "\n"+omitted, "\n#", 1)
			_, port, _ := net.SplitHostPort(p.address)
			p.start("squid", "-N", "-d0", "-n", "roost"+port, "-f", p.file("config", config))
			site := f.site("shop", "shops")
			site.Route.Proxy = http.ProxyURL(must(url.Parse("http://user:password@" + p.address)))
			if want == "" {
				site.Start()
				f.awaitSites("state=connected", 1)
				return
			}
			got := fmt.Sprint(fleet.Probe(t.Context(), must(site.Manager.Membership(t.Context())), site.Route))
			if !strings.Contains(got, "through proxy "+p.address+": ") || !strings.Contains(got, want) {
				t.Errorf("got %s", got)
			}
		})
	}
}

// TestFlapping connects six times as one controller.
func TestFlapping(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	check(t, f.asSite(site).Do(t.Context(), http.MethodPut, "/v1/link/report", api.FleetReport{}, nil))
	for range 6 {
		must(f.asSite(site).Stream(t.Context(), http.MethodGet, "/v1/link/desired?instance=a", nil))
	}
	f.awaitAlarm("site-flapping")
	f.ahead.Add(int64(31 * time.Minute))
	f.awaitNoAlarm("site-flapping")
}

// TestRequest reads the metrics and sets a label, as a script behind a proxy would.
func TestRequest(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	f.site("shop", "shops")
	f.roost("hub request /metrics", `roost_hub_sites{group="shops",state="planned"} 1`)
	f.roost(`hub request /v1/sites/shop/labels --method post --data {"set":{"ring":"1"}}`, `"labels":{"ring":"1"}`)
	f.roost("! hub request /v1/sites/mill", "cannot find site mill")
	f.roost("! hub request metrics", "want a path")
	f.roost("! hub request /v1/sites --data {}", "--method")
}
