package proxy

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// backend listens on the loopback interface, and has what it accepts.
type backend struct {
	net.Listener
	t *testing.T
}

func newTarget(t *testing.T) *backend {
	t.Helper()
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return &backend{l, t}
}

// at returns the route from another loopback address, at the port of the target.
func (x *backend) at(address string) Route {
	port := x.Addr().(*net.TCPAddr).AddrPort().Port()
	return Route{From: netip.AddrPortFrom(netip.MustParseAddr(address), port), To: []string{x.Addr().String()}}
}

func (x *backend) accept() *net.TCPConn {
	x.t.Helper()
	c, err := x.Accept()
	if err != nil {
		x.t.Fatal(err)
	}
	x.t.Cleanup(func() { c.Close() })
	return patient(x.t, c)
}

// patient has a connection fail the test instead of waiting for ever.
func patient(t *testing.T, c net.Conn) *net.TCPConn {
	t.Helper()
	if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	return c.(*net.TCPConn)
}

// run serves routes until the test ends, or end is called.
func run(t *testing.T, routes ...Route) (f *Forwarder, end func()) {
	t.Helper()
	return runLogging(t, io.Discard, routes...)
}

// runLogging is run with a log, which is complete once end has returned.
func runLogging(t *testing.T, log io.Writer, routes ...Route) (f *Forwarder, end func()) {
	t.Helper()
	f = New(slog.New(slog.NewTextHandler(log, nil)))
	f.Configure(routes)
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- f.Run(ctx) }()
	end = func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
		ended <- nil
	}
	t.Cleanup(end)
	return f, end
}

// dial connects to a route as soon as it is served.
func dial(t *testing.T, r Route) *net.TCPConn {
	t.Helper()
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(time.Millisecond) {
		if c, err := net.Dial("tcp", r.From.String()); err == nil {
			t.Cleanup(func() { c.Close() })
			return patient(t, c)
		}
	}
	t.Fatalf("nobody listens at %s", r.From)
	return nil
}

func says(t *testing.T, from io.Reader, to io.Writer, text string) {
	t.Helper()
	if _, err := io.WriteString(to, text); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(text))
	if _, err := io.ReadFull(from, got); err != nil || string(got) != text {
		t.Fatalf("got %q, %v, want %q", got, err, text)
	}
}

func isReset(err error) bool { return errors.Is(err, unix.ECONNRESET) || errors.Is(err, unix.EPIPE) }

// TestHalfClose ends one direction, which the target notices, while the other goes on.
func TestHalfClose(t *testing.T) {
	x := newTarget(t)
	run(t, x.at("127.0.0.2"))
	client := dial(t, x.at("127.0.0.2"))
	server := x.accept()
	says(t, server, client, "question")
	if err := client.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if rest, err := io.ReadAll(server); err != nil || len(rest) > 0 {
		t.Fatalf("the target reads %q, %v after the end", rest, err)
	}
	says(t, client, server, "answer")
	server.Close()
	if rest, err := io.ReadAll(client); err != nil || len(rest) > 0 {
		t.Errorf("the client reads %q, %v after the end", rest, err)
	}
}

// TestBreaks passes on that a connection broke: half an answer must not look whole.
func TestBreaks(t *testing.T) {
	x := newTarget(t)
	run(t, x.at("127.0.0.2"))
	client := dial(t, x.at("127.0.0.2"))
	server := x.accept()
	says(t, client, server, "half an ")
	reset(server)
	if _, err := io.ReadAll(client); !isReset(err) {
		t.Errorf("the client sees %v", err)
	}
}

// TestTargetAway refuses connections at once while nobody listens at the target, and when the target is the route.
func TestTargetAway(t *testing.T) {
	x := newTarget(t)
	away := x.at("127.0.0.2")
	circle := x.at("127.0.0.3")
	circle.To = []string{circle.From.String()}
	x.Close()
	var log strings.Builder
	_, end := runLogging(t, &log, away, circle)
	for _, r := range []Route{away, circle} {
		client := dial(t, r)
		if _, err := io.ReadAll(client); !isReset(err) {
			t.Errorf("to %s: the client sees %v", r.To, err)
		}
	}
	end()
	if got := log.String(); strings.Count(got, " is refused") != 2 || strings.Contains(got, "timeout") {
		t.Errorf("want two refusals that did not wait for the timeout; the log has:\n%s", got)
	}
}

// TestConfigure replaces a route: its connections end, those of a route that stays go on, and so does nothing after
// Run.
func TestConfigure(t *testing.T) {
	x := newTarget(t)
	y := newTarget(t)
	stays := x.at("127.0.0.2")
	goes := x.at("127.0.0.3")
	f, end := run(t, stays, goes)
	kept := dial(t, stays)
	keptServer := x.accept()
	lost := dial(t, goes)
	x.accept()
	comes := Route{From: goes.From, To: []string{y.Addr().String()}}
	f.Configure([]Route{comes, stays})
	if _, err := io.ReadAll(lost); !isReset(err) {
		t.Errorf("the connection of a route that is gone sees %v", err)
	}
	says(t, dial(t, comes), y.accept(), "from the new target")
	says(t, keptServer, kept, "still there")
	end()
	if _, err := io.ReadAll(kept); !isReset(err) {
		t.Errorf("after the end a connection sees %v", err)
	}
	for _, r := range []Route{stays, comes} {
		if c, err := net.Dial("tcp", r.From.String()); err == nil {
			c.Close()
			t.Errorf("%s is served after the end", r.From)
		}
	}
}

// TestTrouble names a port that another program has, and takes it when it is free.
func TestTrouble(t *testing.T) {
	x := newTarget(t)
	y := newTarget(t)
	taken := Route{From: netip.MustParseAddrPort(y.Addr().String()), To: []string{x.Addr().String()}}
	f, _ := run(t, taken)
	for began := time.Now(); f.Err() == nil; time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("there is no trouble with a port that is taken")
		}
	}
	if text := f.Err().Error(); !strings.Contains(text, "address already in use") {
		t.Errorf("the trouble is %s", text)
	}
	y.Close()
	says(t, dial(t, taken), x.accept(), "free")
	if err := f.Err(); err != nil {
		t.Errorf("still in trouble: %v", err)
	}
}

// TestMost refuses connections beyond the limit, and accepts one when another has ended.
func TestMost(t *testing.T) {
	x := newTarget(t)
	r := x.at("127.0.0.2")
	run(t, r)
	first := dial(t, r)
	server := x.accept()
	for range maxConnections - 1 {
		dial(t, r)
		x.accept()
	}
	if _, err := io.ReadAll(dial(t, r)); !isReset(err) {
		t.Errorf("one connection too many sees %v", err)
	}
	first.Close()
	server.Close()
	accepted := make(chan struct{})
	go func() {
		defer close(accepted)
		x.Accept()
	}()
	for {
		dial(t, r)
		select {
		case <-accepted:
			return
		case <-time.After(10 * time.Millisecond):
		}
	}
}
