package pxe_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/iana"

	"roost/images"
	"roost/images/uki"
	"roost/pxe"
	"roost/pxe/pxetest"
	"roost/pxe/tftp/tftptest"
)

// shelf is a directory with releases.
type shelf map[images.Digest]*pxe.Offer

func (s shelf) Offer(_ context.Context, release images.Digest) (*pxe.Offer, error) {
	offer := s[release]
	if offer == nil {
		return nil, os.ErrNotExist
	}
	return offer, nil
}

func random(seed uint64, size int) []byte {
	b := make([]byte, size)
	rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(b)
	return b
}

// stock puts a release with a UKI of about size bytes on the shelf and returns its contents.
func (s shelf) stock(t testing.TB, version images.Version, size int) (*pxe.Offer, map[string][]byte) {
	t.Helper()
	stub, err := os.ReadFile("/usr/lib/systemd/boot/efi/linuxx64.efi.stub")
	if err != nil {
		t.Fatal(err)
	}
	seed := uint64(len(s)) + 1
	rootHash := images.DigestOf([]byte(version)).Hex()
	kernel := random(seed, size/2)
	initrd := random(seed+100, size/2)
	image, err := uki.Assemble(uki.Parts{Stub: stub, OSRelease: "ID=roost\n", CommandLine: "roothash=" + rootHash +
		" panic=10",
		Uname: "6.12", SBAT: "roost,1,Roost,edge,1,https://example.org\n", Kernel: kernel, Initrd: initrd})
	if err != nil {
		t.Fatal(err)
	}
	content := map[string][]byte{
		"uki": image, "root": random(seed+200, size), "verity": random(seed+300, size/10), "kernel": kernel,
		"initrd": initrd,
	}
	dir := t.TempDir()
	file := func(name string) pxe.File {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, content[name], 0o644); err != nil {
			t.Fatal(err)
		}
		return pxe.File{
			Digest: images.DigestOf(content[name]), Size: int64(len(content[name])),
			Open: func() (io.ReadSeekCloser, error) { return os.Open(path) },
		}
	}
	offer := &pxe.Offer{Release: images.DigestOf(image), Name: "edge", Version: version, Architecture: "amd64",
		RootHash: rootHash,
		Created:  time.Unix(1_800_000_000, 0), UKI: file("uki"), Root: file("root"), Verity: file("verity")}
	s[offer.Release] = offer
	return offer, content
}

// running is a server on loopback.
type running struct {
	ports  pxe.Ports
	server *pxe.Server
	relay  *pxetest.Relay
	log    *lockedBuffer
	stop   func()

	mu     sync.Mutex
	events []pxe.Event
}

type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

var loopback = netip.MustParseAddr("127.0.0.1")

// freePorts picks ports that nobody has, below those that the kernel gives to sockets that do not ask for one: such a
// socket could take a port between here and the server.
func freePorts(t testing.TB) pxe.Ports {
	t.Helper()
	syscall.ForkLock.RLock() // or the child of a parallel test could inherit a probe, and hold its port
	defer syscall.ForkLock.RUnlock()
	taken := map[uint16]bool{}
	pick := func(free func(address string) (io.Closer, error)) uint16 {
		for range 1000 {
			port := uint16(20000 + rand.N(10000))
			c, err := free(fmt.Sprintf("0.0.0.0:%d", port))
			if err != nil || taken[port] {
				continue
			}
			taken[port] = true
			if err := c.Close(); err != nil {
				t.Fatal(err)
			}
			return port
		}
		t.Fatal("no free port")
		return 0
	}
	udp := func(address string) (io.Closer, error) { return net.ListenPacket("udp4", address) }
	tcp := func(address string) (io.Closer, error) { return net.Listen("tcp4", address) }
	return pxe.Ports{DHCP: pick(udp), DHCPClient: pick(udp), BINL: pick(udp), TFTP: pick(udp), HTTP: pick(tcp)}
}

// start serves config on loopback until the test ends or stop is called.
func start(t testing.TB, config pxe.Config) *running {
	t.Helper()
	r := &running{ports: freePorts(t), log: &lockedBuffer{}}
	config.Ports = r.ports
	config.Log = slog.New(slog.NewTextHandler(r.log, nil))
	config.OnEvent = func(e pxe.Event) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.events = append(r.events, e)
	}
	if config.Interfaces == nil {
		config.Interfaces = []pxe.Interface{{Name: "lo", Mode: pxe.Own, Address: loopback,
			Network: pxe.Network{First: netip.MustParseAddr("127.1.0.1"), Last: netip.MustParseAddr("127.1.31.254")}}}
	}
	var err error
	r.server, err = pxe.New(config)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	var run sync.WaitGroup
	run.Go(func() {
		if err := r.server.Run(ctx); err != nil {
			t.Errorf("run: %v", err)
		}
	})
	r.stop = sync.OnceFunc(func() { cancel(); run.Wait() })
	t.Cleanup(r.stop)
	r.relay, err = pxetest.NewRelay(loopback, netip.AddrPortFrom(loopback, r.ports.DHCP))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.relay.Close() })
	for range 1000 { // until all ports are open; a request to a closed DHCP port is lost
		if strings.Contains(r.log.String(), "msg=serving") {
			break
		}
		time.Sleep(5 * time.Millisecond)
	}
	return r
}

func (r *running) machine(n int, arch iana.Arch) *pxetest.Machine {
	return &pxetest.Machine{MAC: net.HardwareAddr{
		0x52, 0x54, 0, 0, byte(n >> 8), byte(n),
	}, Arch: arch, Relay: r.relay, TFTPPort: r.ports.TFTP,
		Wait: 200 * time.Millisecond, Tries: 6}
}

// line returns the kinds of a machine's events, by protocol: each reports for itself. Those of HTTP are sorted, for a
// machine asks for the next file before the server has reported the last.
func (r *running) line(mac net.HardwareAddr) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	var dhcp, tftp, http []string
	for _, e := range r.events {
		if !bytes.Equal(e.Client.MAC, mac) {
			continue
		}
		line := &dhcp
		if protocol, _, _ := strings.Cut(string(e.Kind), "-"); protocol == "tftp" {
			line = &tftp
		} else if protocol == "http" {
			line = &http
		}
		*line = append(*line, string(e.Kind))
	}
	slices.Sort(http)
	return strings.Join([]string{
		strings.Join(dhcp, " "), strings.Join(slices.Compact(tftp), " "), strings.Join(http, " "),
	}, " | ")
}

func TestBootThroughAllStages(t *testing.T) {
	releases := shelf{}
	offer, content := releases.stock(t, "1", 300_000)
	r := start(t, pxe.Config{
		Catalog: releases, Assigner: pxe.AssignAll(offer.Release), Leases: t.TempDir(),
		Site: pxe.Site{Name: "north", Controller: "https://10.77.0.1:7443", CAFingerprint: "sha256:00"},
	})
	ctx := context.Background()
	for n, arch := range []iana.Arch{iana.EFI_X86_64, iana.EFI_X86_64_HTTP} {
		m := r.machine(n, arch)
		m.Wait = 10 * time.Second // asks once: what it asks again is an event too
		b, err := m.Load(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(b.UKI, content["uki"]) {
			t.Errorf("%s: %d bytes of UKI are not those of the release", arch, len(b.UKI))
		}
		if err := m.Init(ctx, b); err != nil {
			t.Fatal(err)
		}
		if want := fmt.Sprintf("http://127.0.0.1:%d", r.ports.HTTP); b.Base != want {
			t.Errorf("base URL %s, want %s", b.Base, want)
		}
		if b.Site["controller"] != "https://10.77.0.1:7443" || b.Site["name"] != "north" {
			t.Errorf("site %v", b.Site)
		}
		for path, want := range map[string][]byte{".erofs.zst": content["root"], ".verity.zst": content["verity"]} {
			got, err := b.Get(ctx, b.Base+"/root/"+offer.RootHash+path)
			if err != nil || !bytes.Equal(got, want) {
				t.Errorf("%s: %d bytes, %v", path, len(got), err)
			}
		}
	}
	r.stop()
	http := func(n int) string {
		return strings.Repeat("http-done ", n) + strings.TrimSuffix(strings.Repeat("http-start ", n), " ")
	}
	for n, want := range []string{
		"discover offer ack discover offer ack | tftp-start tftp-done | " + http(3),
		"discover offer ack discover offer ack |  | " + http(4),
	} {
		if got := r.line(r.machine(n, 7).MAC); got != want {
			t.Errorf("events of boot %d:\n got %s\nwant %s", n, got, want)
		}
	}
	for _, e := range r.events {
		if e.Boot.IsZero() || e.Boot.After(e.Time) || e.Client.UUID == "" {
			t.Errorf("event without its boot or machine: %+v", e)
		}
		if e.Kind == pxe.HTTPDone && strings.HasPrefix(e.File, "/root/") &&
			(e.Bytes == 0 || e.Release != offer.Release) {
			t.Errorf("root event %+v", e)
		}
	}
}

// TestOneVerdict asks all three protocols for hosts that may and may not boot.
func TestOneVerdict(t *testing.T) {
	releases := shelf{}
	one, _ := releases.stock(t, "1", 100_000)
	two, _ := releases.stock(t, "2", 100_000)
	var mu sync.Mutex
	verdict := pxe.Verdict{Release: one.Release}
	decide := func(v pxe.Verdict) {
		mu.Lock()
		defer mu.Unlock()
		verdict = v
	}
	r := start(t, pxe.Config{Catalog: releases,
		Assigner: pxe.AssignerFunc(func(context.Context, pxe.Client) pxe.Verdict {
			mu.Lock()
			defer mu.Unlock()
			return verdict
		})})
	ctx := context.Background()
	b, err := r.machine(1, 7).Load(ctx)
	if err != nil {
		t.Fatal(err)
	}
	base := fmt.Sprintf("http://127.0.0.1:%d", r.ports.HTTP)
	get := func(path string) string {
		_, err := b.Get(ctx, base+path)
		if err == nil {
			return "ok"
		}
		_, status, _ := strings.Cut(err.Error(), ": ")
		return status
	}
	uki := func(o *pxe.Offer) string { return "/boot/" + o.Release.Hex() + ".efi" }
	for path, want := range map[string]string{
		uki(one):                               "ok",
		uki(two):                               "404 Not Found",
		"/root/" + two.RootHash + ".erofs.zst": "404 Not Found",
		"/":                                    "404 Not Found",
		"/boot/":                               "404 Not Found",
		"/boot/../" + uki(one):                 "404 Not Found",
		"//" + uki(one):                        "404 Not Found",
		strings.ToUpper(uki(one)):              "404 Not Found",
		"/boot/%2e%2e/%2e%2e/etc/passwd":       "404 Not Found",
	} {
		if got := get(path); got != want {
			t.Errorf("GET %s: %s, want %s", path, got, want)
		}
	}
	tftp := func(source netip.Addr, name string) string {
		conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: source.AsSlice()})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close() // test
		c := &tftptest.Client{
			Conn: conn, Server: netip.AddrPortFrom(loopback, r.ports.TFTP), Name: name, Timeout: 40 * time.Millisecond,
			Options: []string{"blksize", "1468"},
		}
		if _, err := c.Fetch(); err != nil {
			return err.Error()
		}
		return "ok"
	}
	name := func(o *pxe.Offer) string { return "roost-" + o.Release.Hex()[:12] + ".efi" }
	for _, c := range []struct {
		source     netip.Addr
		name, want string
	}{
		{b.Address, name(one), "ok"},
		{b.Address, name(two), "error 1: no such file"},
		{b.Address, "../../etc/passwd", "error 1: no such file"},
		{b.Address, "undionly.kpxe", "error 1: no such file"},
		{loopback, name(one), tftptest.ErrGone.Error()}, // no lease, no byte
	} {
		if got := tftp(c.source, c.name); got != c.want {
			t.Errorf("TFTP of %s to %s: %s, want %s", c.name, c.source, got, c.want)
		}
	}
	decide(pxe.Verdict{Refuse: "host is in service"})
	if got := tftp(b.Address, name(one)); got != "error 2: host is in service" {
		t.Errorf("refused host over TFTP: %s", got)
	}
	if got := get(uki(one)); got != "403 Forbidden" {
		t.Errorf("refused host over HTTP: %s", got)
	}
	refused := r.machine(2, 7)
	refused.Tries = 2
	refused.Wait = 50 * time.Millisecond
	if _, err := refused.Load(ctx); !errors.Is(err, pxetest.ErrIgnored) {
		t.Errorf("refused host over DHCP: %v", err)
	}
	decide(pxe.Verdict{})
	if got := get(uki(one)); got != "403 Forbidden" {
		t.Errorf("host without a release: %s", got)
	}
	decide(pxe.Verdict{Release: images.DigestOf([]byte("gone"))})
	if got := get(uki(one)); got != "500 Internal Server Error" {
		t.Errorf("release that is not on the shelf: %s", got)
	}
	decide(pxe.Verdict{Release: one.Release})
	arm := r.machine(3, iana.EFI_ARM64)
	arm.Tries = 2
	arm.Wait = 50 * time.Millisecond
	if _, err := arm.Load(ctx); !errors.Is(err, pxetest.ErrIgnored) {
		t.Errorf("machine of another architecture: %v", err)
	}
	// A host that never asked for an address gets nothing.
	response, err := http.Get(base + uki(one))
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	if response.StatusCode != http.StatusForbidden {
		t.Errorf("host without a lease: %s", response.Status)
	}
	r.stop()
	if got := r.line(refused.MAC); got != "discover refused discover refused |  | " {
		t.Errorf("events of a refused host: %s", got)
	}
}

// TestOffServesTheLink has another server's DHCP: there are no leases to go by, so hosts on the link are served.
// stalled is content that comes only once its gate is open.
type stalled struct {
	io.ReadSeekCloser
	gate <-chan struct{}
}

func (s stalled) Read(b []byte) (int, error) {
	<-s.gate
	return s.ReadSeekCloser.Read(b)
}

// TestTransferKeepsItsLease has a machine load the root image so slowly that its boot lease, which it does not renew,
// would end long before. Then it loads the next file.
func TestTransferKeepsItsLease(t *testing.T) {
	releases := shelf{}
	offer, content := releases.stock(t, "1", 10_000)
	gate := make(chan struct{})
	open := offer.Root.Open
	offer.Root.Open = func() (io.ReadSeekCloser, error) {
		f, err := open()
		return stalled{f, gate}, err
	}
	r := start(t,
		pxe.Config{Catalog: releases, Assigner: pxe.AssignAll(offer.Release), BootLease: time.Second,
			Leases: t.TempDir()})
	b, err := r.machine(1, iana.EFI_X86_64_HTTP).Load(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	until := func() time.Time {
		for _, l := range r.server.Leases() {
			return l.Until
		}
		return time.Time{}
	}
	first := until()
	loaded := make(chan error, 1)
	go func() {
		got, err := b.Get(context.Background(),
			fmt.Sprintf("http://127.0.0.1:%d/root/%s.erofs.zst", r.ports.HTTP, offer.RootHash))
		if err == nil && !bytes.Equal(got, content["root"]) {
			err = errors.New("it got something else")
		}
		loaded <- err
	}()
	for end := first.Add(3 * time.Second); time.Now().Before(end) && !until().After(first.Add(time.Second)); {
		time.Sleep(5 * time.Millisecond)
	}
	close(gate)
	if err := <-loaded; err != nil {
		t.Error(err)
	}
	if !time.Now().After(first) {
		t.Fatal("the lease has not ended yet")
	}
	if got, err := b.Get(
		context.Background(), fmt.Sprintf("http://127.0.0.1:%d/root/%s.verity.zst", r.ports.HTTP, offer.RootHash),
	); err != nil || !bytes.Equal(got, content["verity"]) {
		t.Errorf("the next file: %d bytes, %v", len(got), err)
	}
}

// TestTroubleIsToldOnce gives out addresses that are not in the interface's network.
func TestTroubleIsToldOnce(t *testing.T) {
	wrong := pxe.Interface{
		Name: "lo", Mode: pxe.Own, Address: loopback,
		Network: pxe.Network{First: netip.MustParseAddr("10.9.0.1"), Last: netip.MustParseAddr("10.9.0.9")},
	}
	r := start(t, pxe.Config{Catalog: shelf{}, Assigner: pxe.AssignAll("sha256:00"),
		Interfaces: []pxe.Interface{wrong}})
	for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		// it is tried five times a second
		if err := r.server.Err(); err != nil && !strings.Contains(err.Error(), "cannot assign 10.9.0.1 on lo") {
			t.Fatal(err)
		}
	}
	if err := r.server.Err(); err == nil {
		t.Error("nothing is told")
	}
	if n := strings.Count(r.log.String(), "cannot serve interface; retrying"); n != 1 {
		t.Errorf("told %d times", n)
	}
}

// TestOwnAddressIsKept has a range that holds the server's own address.
func TestOwnAddressIsKept(t *testing.T) {
	releases := shelf{}
	dir := t.TempDir()
	offer, _ := releases.stock(t, "1", 10_000)
	config := pxe.Config{Catalog: releases, Assigner: pxe.AssignAll(offer.Release), Leases: dir,
		Interfaces: []pxe.Interface{
			{
				Name: "lo", Mode: pxe.Own, Address: loopback,
				Network: pxe.Network{First: loopback, Last: netip.MustParseAddr("127.0.0.2")},
			},
		}}
	r := start(t, config)
	if got, err := r.machine(1, 7).Address(t.Context()); err != nil || got.String() != "127.0.0.2" {
		t.Errorf("the first machine gets %s, %v", got, err)
	}
	second := r.machine(2, 7)
	second.Wait = 50 * time.Millisecond
	second.Tries = 2
	if got, err := second.Address(t.Context()); !errors.Is(err, pxetest.ErrIgnored) {
		t.Errorf("the second machine gets %s, %v", got, err)
	}
	if _, err := pxe.New(config); err == nil || !strings.Contains(err.Error(), "locked by another boot server") {
		t.Errorf("a second server on the same leases: %v", err)
	}
}

func TestOffServesTheLink(t *testing.T) {
	releases := shelf{}
	offer, _ := releases.stock(t, "1", 10_000)
	r := start(t, pxe.Config{
		Catalog: releases, Assigner: pxe.AssignAll(offer.Release),
		Interfaces: []pxe.Interface{{Name: "lo", Mode: pxe.Off, Address: loopback}},
	})
	response, err := http.Get(fmt.Sprintf("http://127.0.0.1:%d/boot/%s.efi", r.ports.HTTP, offer.Release.Hex()))
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Errorf("HTTP: %s", response.Status)
	}
	m := r.machine(1, 7)
	m.Wait = 50 * time.Millisecond
	m.Tries = 2
	if _, err := m.Address(context.Background()); !errors.Is(err, pxetest.ErrIgnored) {
		t.Errorf("DHCP answers in mode off: %v", err)
	}
}

func TestHTTPDetails(t *testing.T) {
	releases := shelf{}
	offer, content := releases.stock(t, "1", 100_000)
	r := start(t, pxe.Config{Catalog: releases, Assigner: pxe.AssignAll(offer.Release)})
	b, err := r.machine(1, 7).Load(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	client := &http.Client{
		Transport: &http.Transport{
			DialContext: (&net.Dialer{LocalAddr: &net.TCPAddr{IP: b.Address.AsSlice()}}).DialContext,
		},
	}
	defer client.CloseIdleConnections()
	path := fmt.Sprintf("http://127.0.0.1:%d/boot/%s.efi", r.ports.HTTP, offer.Release.Hex())
	etag := `"` + offer.UKI.Digest.Hex() + `"`
	for _, c := range []struct {
		method string
		header map[string]string
		status int
		body   []byte
	}{
		{"GET", nil, 200, content["uki"]},
		{"HEAD", nil, 200, nil},
		{"GET", map[string]string{"Range": "bytes=1000-"}, 206, content["uki"][1000:]},
		{"GET", map[string]string{"Range": "bytes=10-19", "If-Match": etag}, 206, content["uki"][10:20]},
		{"GET", map[string]string{"Range": "bytes=10-19", "If-Match": `"other"`}, 412, nil},
		{
			"GET", map[string]string{"Range": "bytes=10-19", "If-Unmodified-Since": "Fri, 15 Jan 2027 08:00:00 GMT"},
			206, content["uki"][10:20],
		},
		{"GET", map[string]string{"If-None-Match": etag}, 304, nil},
		{"GET", map[string]string{"Range": "bytes=99999999-"}, 416, nil},
		{"POST", nil, 405, nil},
		{"PUT", nil, 405, nil},
	} {
		request, err := http.NewRequest(c.method, path, nil)
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range c.header {
			request.Header.Set(name, value)
		}
		response, err := client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		_ = response.Body.Close()
		if err != nil || response.StatusCode != c.status || (c.body != nil && !bytes.Equal(body, c.body)) {
			t.Errorf("%s %v: %s with %d bytes, %v", c.method, c.header, response.Status, len(body), err)
		}
		if c.status != 200 {
			continue
		}
		h := response.Header
		if h.Get("Content-Type") != "application/efi" || h.Get("Etag") != etag ||
			h.Get("Last-Modified") != "Fri, 15 Jan 2027 08:00:00 GMT" ||
			response.ContentLength != offer.UKI.Size || h.Get("Accept-Ranges") != "bytes" ||
			len(response.TransferEncoding) != 0 {
			t.Errorf("%s: headers %v, length %d, encoding %v",
				c.method, h, response.ContentLength, response.TransferEncoding)
		}
	}
}

func TestBIOSGetsPartsOfTheUKI(t *testing.T) {
	releases := shelf{}
	offer, content := releases.stock(t, "1", 100_000)
	r := start(t, pxe.Config{Catalog: releases, Assigner: pxe.AssignAll(offer.Release), IPXE: []byte("a small loader")})
	ctx := context.Background()
	m := r.machine(1, iana.INTEL_X86PC)
	b, err := m.Load(ctx)
	if err != nil || b.File != "undionly.kpxe" || string(b.UKI) != "a small loader" {
		t.Fatalf("loader %v, %v", b, err)
	}
	base := fmt.Sprintf("http://127.0.0.1:%d", r.ports.HTTP)
	script, err := b.Get(ctx, base+"/ipxe/"+offer.Release.Hex()+".ipxe")
	if err != nil {
		t.Fatal(err)
	}
	kernel := base + "/boot/" + offer.Release.Hex() + "/vmlinuz"
	initrd := base + "/boot/" + offer.Release.Hex() + "/initrd"
	for _, want := range []string{
		"#!ipxe\n", "\nkernel " + kernel + " roothash=" + offer.RootHash + " panic=10 ||",
		"\ninitrd --name initrd " + initrd + " ||", "\nboot ",
	} {
		if !strings.Contains(string(script), want) {
			t.Errorf("script lacks %q:\n%s", want, script)
		}
	}
	chain, err := b.Get(ctx, base+"/ipxe/"+offer.Release.Hex()+"-uefi.ipxe")
	if want := "\nchain --name roost.uki " + base + "/boot/" + offer.Release.Hex() + ".efi roothash=" +
		offer.RootHash + " panic=10\n"; err != nil || !strings.HasSuffix(string(chain), want) {
		t.Errorf("script for UEFI does not end with %q:\n%s, %v", want, chain, err)
	}
	for address, want := range map[string][]byte{kernel: content["kernel"], initrd: content["initrd"]} {
		if got, err := b.Get(ctx, address); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes, %v", address, len(got), err)
		}
	}
}

func TestLeasesSurviveRestart(t *testing.T) {
	releases := shelf{}
	offer, _ := releases.stock(t, "1", 10_000)
	config := pxe.Config{Catalog: releases, Assigner: pxe.AssignAll(offer.Release), Leases: t.TempDir()}
	addresses := map[int]netip.Addr{}
	for life := range 2 {
		r := start(t, config)
		for n := range 20 {
			if life == 1 && n == 0 {
				// The first machine is in the middle of its boot: its address alone identifies it.
				client := &http.Client{
					Transport: &http.Transport{
						DialContext: (&net.Dialer{
							LocalAddr: &net.TCPAddr{IP: addresses[0].AsSlice()},
						}).DialContext,
						DisableKeepAlives: true,
					},
				}
				response, err := client.Get(fmt.Sprintf("http://127.0.0.1:%d/root/%s.erofs.zst",
					r.ports.HTTP, offer.RootHash))
				if err != nil {
					t.Fatal(err)
				}
				_ = response.Body.Close()
				if response.StatusCode != http.StatusOK {
					t.Errorf("after the restart: %s", response.Status)
				}
			}
			b, err := r.machine((n*7+life*3)%20, 7).Load(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			if had, ok := addresses[(n*7+life*3)%20]; ok && had != b.Address {
				t.Errorf("machine had %s, has %s after the restart", had, b.Address)
			}
			addresses[(n*7+life*3)%20] = b.Address
		}
		if got := len(r.server.Leases()); got != 20 {
			t.Errorf("%d leases, want 20", got)
		}
		r.stop()
	}
}

func TestConfigIsChecked(t *testing.T) {
	releases := shelf{}
	everyone := pxe.AssignAll("sha256:00")
	own := pxe.Interface{
		Name: "eth0", Mode: pxe.Own,
		Network: pxe.Network{First: netip.MustParseAddr("10.0.0.10"), Last: netip.MustParseAddr("10.0.0.20")},
	}
	with := func(change func(*pxe.Interface)) pxe.Config {
		i := own
		change(&i)
		return pxe.Config{Catalog: releases, Assigner: everyone, Interfaces: []pxe.Interface{i}}
	}
	for want, config := range map[string]pxe.Config{
		"":                      with(func(*pxe.Interface) {}),
		"without Assigner":      {Catalog: releases, Interfaces: []pxe.Interface{own}},
		"no interface":          {Catalog: releases, Assigner: everyone},
		"a duplicate":           {Catalog: releases, Assigner: everyone, Interfaces: []pxe.Interface{own, own}},
		"not own, proxy or off": with(func(i *pxe.Interface) { i.Mode = "both" }),
		"need IPv4": with(func(i *pxe.Interface) {
			i.Mode = pxe.Proxy
			i.Address = netip.IPv6Loopback()
		}),
		"not an IPv4":            with(func(i *pxe.Interface) { i.Address = netip.MustParseAddr("::1") }),
		"needs an address range": with(func(i *pxe.Interface) { i.Network = pxe.Network{} }),
		"needs its prefix":       with(func(i *pxe.Interface) { i.Relayed = []pxe.Network{i.Network} }),
		"overlap another range": {Catalog: releases, Assigner: everyone,
			Interfaces: []pxe.Interface{own, {Name: "eth1", Mode: pxe.Own,
				Network: pxe.Network{
					First: netip.MustParseAddr("10.0.0.20"), Last: netip.MustParseAddr("10.0.0.30"),
				}}}},
		"is not in": with(func(i *pxe.Interface) {
			i.Network.Prefix = netip.MustParsePrefix("10.1.0.0/16")
		}),
		"of one family in order": with(func(i *pxe.Interface) {
			i.Network.First, i.Network.Last = i.Network.Last, i.Network.First
		}),
		"not an Ethernet": with(func(i *pxe.Interface) {
			i.Network.Reservations = map[string]netip.Addr{"52:54": own.Network.First}
		}),
	} {
		_, err := pxe.New(config)
		if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

// FuzzPath asks the boot server for any path, as a host that has a lease: nothing is served but the names of its
// release.
func FuzzPath(f *testing.F) {
	releases := shelf{}
	offer, content := releases.stock(f, "1", 2000)
	r := start(f, pxe.Config{Catalog: releases, Assigner: pxe.AssignAll(offer.Release), Leases: f.TempDir()})
	b, err := r.machine(0, iana.EFI_X86_64_HTTP).Load(context.Background())
	if err != nil {
		f.Fatal(err)
	}
	named := map[string][]byte{
		"/root/" + offer.RootHash + ".erofs.zst":  content["root"],
		"/root/" + offer.RootHash + ".verity.zst": content["verity"],
		"/boot/" + offer.Release.Hex() + ".efi":   content["uki"],
	}
	for path := range named {
		f.Add(path)
		f.Add(path + "/..")
		f.Add("/." + path)
	}
	for _, path := range []string{
		"/", "//", "/root/../boot/", "/%2e%2e/etc/passwd", "/v1/site?x", "/ipxe/",
		"/boot/" + offer.Release.Hex() + "/vmlinuz",
	} {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, path string) {
		u := url.URL{
			Scheme: "http", Host: fmt.Sprintf("127.0.0.1:%d", r.ports.HTTP), Path: "/" + strings.TrimPrefix(path, "/"),
		}
		got, err := b.Get(context.Background(), u.String())
		if want, ok := named[u.Path]; err == nil && !(ok && bytes.Equal(got, want)) && u.Path != "/v1/site" &&
			!strings.HasPrefix(u.Path, "/boot/"+offer.Release.Hex()+"/") &&
			!strings.HasPrefix(u.Path, "/ipxe/"+offer.Release.Hex()) {
			t.Errorf("%q is served with %d bytes", u.Path, len(got))
		}
	})
}
