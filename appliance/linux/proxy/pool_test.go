package proxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// outcomes is a health check whose results a test sets. Targets are healthy by default.
type outcomes struct{ sync.Map }

var (
	errNotReady = errors.New("not ready")
	errDead     = errors.New("no response") // the check times out
)

func (o *outcomes) check(ctx context.Context, target string) error {
	value, _ := o.Load(target)
	err, _ := value.(error)
	if err == errDead {
		<-ctx.Done()
	}
	return err
}

func order(p *pool) (text string) {
	for _, c := range p.choices() {
		text += c.target.address
	}
	return text
}

// TestFailover avoids a dead target within three seconds, and resets its connections within five.
func TestFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o outcomes
		p := newPool(Route{To: []string{"a", "b", "c"}, Check: o.check}, slog.New(slog.DiscardHandler))
		defer p.close()
		synctest.Wait()
		before := p.choices()
		o.Store("a", errDead)
		time.Sleep(3*time.Second + time.Millisecond)
		if order(p) != "bca" || before[0].session.Err() != nil {
			t.Errorf("after 3 s: order %s, connections %v", order(p), before[0].session.Err())
		}
		time.Sleep(2 * time.Second)
		if before[0].session.Err() == nil || before[1].session.Err() != nil {
			t.Errorf("after 5 s: connections %v and %v", before[0].session.Err(), before[1].session.Err())
		}
		o.Delete("a")
		time.Sleep(3 * time.Second)
		if first := p.choices()[0]; order(p) != "abc" || first.session.Err() != nil || before[1].session.Err() != nil {
			t.Errorf("after the recovery: order %s", order(p))
		}
	})
}

// TestNoNeedlessReset keeps connections through a short failure, and while no target is better.
func TestNoNeedlessReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o outcomes
		p := newPool(Route{To: []string{"a", "b"}, Check: o.check}, slog.New(slog.DiscardHandler))
		defer p.close()
		synctest.Wait()
		before := p.choices()
		o.Store("a", errNotReady)
		time.Sleep(2500 * time.Millisecond)
		o.Delete("a")
		time.Sleep(time.Minute)
		o.Store("a", errNotReady)
		o.Store("b", errNotReady)
		time.Sleep(time.Minute)
		if order(p) != "ab" || before[0].session.Err() != nil || before[1].session.Err() != nil {
			t.Errorf("order %s, connections %v and %v", order(p), before[0].session.Err(), before[1].session.Err())
		}
	})
}

// TestNextTarget serves a client although the preferred target refuses, before any check has noticed.
func TestNextTarget(t *testing.T) {
	x := newTarget(t)
	y := newTarget(t)
	r := x.at("127.0.0.2")
	r.To = append(r.To, y.Addr().String())
	r.Check = new(outcomes).check
	x.Close()
	run(t, r)
	says(t, dial(t, r), y.accept(), "from the second")
}

// TestOnDemand connects to the active one of Ceph's managers, also right after it has changed.
func TestOnDemand(t *testing.T) {
	var active sync.Map
	r := newTarget(t).at("127.0.0.2")
	r.To = nil
	r.OnDemand = true
	r.Check = Responds(nil, "/", "href='/metrics'")
	for i := range 3 {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
			link := "http://elsewhere/metrics"
			if _, ok := active.Load(i); ok {
				link = "/metrics"
			}
			if request.URL.Path == "/metrics" {
				fmt.Fprint(w, i)
			} else {
				fmt.Fprintf(w, "<a href='%s'>", link)
			}
		}))
		t.Cleanup(server.Close)
		r.To = append(r.To, server.Listener.Addr().String())
	}
	run(t, r)
	for _, i := range []int{2, 0, 1} {
		active.Clear()
		active.Store(i, true)
		c := dial(t, r)
		fmt.Fprint(c, "GET /metrics HTTP/1.0\r\n\r\n")
		if got, err := io.ReadAll(c); err != nil || got[len(got)-1] != byte('0'+i) {
			t.Errorf("manager %d is active: got %q, %v", i, got, err)
		}
	}
}

// TestStandby leaves the port to the local program while that is healthy, and refuses no client while it restarts.
func TestStandby(t *testing.T) {
	greet := func(address, name string) net.Listener {
		settings := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
			return setOption(c, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
		}}
		l, err := settings.Listen(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				from, _, _ := net.SplitHostPort(c.LocalAddr().String())
				fmt.Fprint(c, name, " at ", from)
				c.Close()
			}
		}()
		return l
	}
	local := greet(":0", "local")
	remote := greet("127.0.0.1:0", "remote")
	port := local.Addr().(*net.TCPAddr).AddrPort().Port()
	var o outcomes
	r := Route{From: netip.AddrPortFrom(netip.MustParseAddr("127.0.0.2"), port), Standby: true, Check: o.check,
		To: []string{fmt.Sprint("127.0.0.1:", port), remote.Addr().String()}}
	f, _ := run(t, r)
	await := func(want string) {
		t.Helper()
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			c, err := net.Dial("tcp", r.From.String())
			// When a listener closes, the kernel resets the connections in its backlog. None may be refused.
			if err != nil && !errors.Is(err, syscall.ECONNRESET) || time.Since(began) > time.Minute {
				t.Fatalf("waiting for %s: %v, %v", want, err, f.Err())
			}
			if err != nil {
				continue
			}
			got, _ := io.ReadAll(patient(t, c))
			c.Close()
			if string(got) == want {
				return
			}
		}
	}
	await("local at 127.0.0.2")
	o.Store(r.To[0], errNotReady)
	await("remote at 127.0.0.1")
	local.Close()
	await("remote at 127.0.0.1")
	greet(fmt.Sprint(":", port), "restarted")
	o.Clear()
	await("restarted at 127.0.0.2")
}

// TestListens detects a listener without handing it a connection.
func TestListens(t *testing.T) {
	x := newTarget(t)
	if err := Listens(t.Context(), x.Addr().String()); err != nil {
		t.Fatal(err)
	}
	says(t, dial(t, x.at("127.0.0.1")), x.accept(), "the first connection")
	x.Close()
	if err := Listens(t.Context(), x.Addr().String()); err == nil {
		t.Error("a closed port is healthy")
	}
}
