package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Route is a port at an address that this machine has now or later, and where connections to it lead.
type Route struct {
	From netip.AddrPort
	To   string // HOST:PORT
}

// Forwarder serves routes while its Run runs.
type Forwarder struct {
	log *slog.Logger

	mu       sync.Mutex // guards the fields below
	routes   []Route
	changed  chan struct{}   // closed when routes are others
	troubles map[Route]error // of those that are not served
}

// New returns a forwarder that has no routes yet.
func New(log *slog.Logger) *Forwarder {
	return &Forwarder{log: log, changed: make(chan struct{}), troubles: map[Route]error{}}
}

// Configure replaces the routes. Connections of those that stay go on. It may be called at any time, also while Run
// does not run.
func (f *Forwarder) Configure(routes []Route) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if slices.Equal(f.routes, routes) {
		return
	}
	f.routes = slices.Clone(routes)
	close(f.changed)
	f.changed = make(chan struct{})
}

func (f *Forwarder) current() ([]Route, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.routes, f.changed
}

// Trouble returns why a route is not served although it should be; nil when all are, or Run does not run.
func (f *Forwarder) Trouble() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []error
	for _, r := range f.routes {
		all = append(all, f.troubles[r])
	}
	return errors.Join(all...)
}

func (f *Forwarder) tell(r Route, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		delete(f.troubles, r)
	} else {
		f.troubles[r] = err
	}
}

// Run serves the routes until ctx ends, and has closed all connections when it returns. Nothing that goes wrong ends
// it: see Trouble.
func (f *Forwarder) Run(ctx context.Context) error {
	served := map[Route]func(){} // each ends its route, and waits for that
	for {
		routes, changed := f.current()
		for r, end := range served {
			if ctx.Err() != nil || !slices.Contains(routes, r) {
				end()
				delete(served, r)
			}
		}
		if ctx.Err() != nil {
			return nil
		}
		for _, r := range routes {
			if served[r] == nil {
				served[r] = f.start(ctx, r)
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
}

func (f *Forwarder) start(ctx context.Context, r Route) (end func()) {
	ctx, stop := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() { f.insist(ctx, r) })
	return func() {
		stop()
		serving.Wait()
	}
}

const pause = time.Second // before a port is tried again

// insist serves a route until ctx ends, and begins anew when that fails.
func (f *Forwarder) insist(ctx context.Context, r Route) {
	defer f.tell(r, nil)
	said := ""
	for {
		err := f.serve(ctx, r)
		if ctx.Err() != nil {
			return
		}
		err = fmt.Errorf("cannot forward port %d of the site's address %s: %w", r.From.Port(), r.From.Addr(), err)
		f.tell(r, err)
		if err.Error() != said {
			said = err.Error()
			f.log.Warn("a component is not reached at the site's address", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause):
		}
	}
}

const most = 512 // connections of one route

// alive finds ends that are gone within a minute.
var alive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 10 * time.Second, Count: 3}

// serve accepts connections until ctx ends or the listener fails. All are closed when it returns, and the port before
// them: whoever connects again at once reaches what comes next.
func (f *Forwarder) serve(ctx context.Context, r Route) error {
	var passing sync.WaitGroup
	defer passing.Wait()
	open, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	settings := net.ListenConfig{KeepAliveConfig: alive, Control: bindEarly}
	listener, err := settings.Listen(ctx, "tcp", r.From.String())
	if err != nil {
		return err
	}
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	f.tell(r, nil)
	line := &line{
		route: r, log: f.log, dialer: net.Dialer{Timeout: patience, KeepAliveConfig: alive, Control: f.elsewhere},
	}
	places := make(chan struct{}, most)
	for {
		c, err := listener.Accept()
		if err != nil {
			return err
		}
		client := c.(*net.TCPConn)
		select {
		case places <- struct{}{}:
			passing.Go(func() {
				defer func() { <-places }()
				line.pass(open, client)
			})
		default:
			line.refuse(client, fmt.Errorf("%d connections are open", most))
		}
	}
}

// bindEarly lets a socket have an address before the machine has it.
func bindEarly(network, _ string, c syscall.RawConn) error {
	var err error
	level, option := unix.IPPROTO_IP, unix.IP_FREEBIND
	if network == "tcp6" {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_FREEBIND
	}
	return errors.Join(c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, 1) }), err)
}

// elsewhere refuses targets that are routes themselves, to which a name may lead: connections would run in circles.
func (f *Forwarder) elsewhere(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	routes, _ := f.current()
	if slices.ContainsFunc(routes, func(r Route) bool { return r.From == to }) {
		return errors.New("it leads to the site's address itself; the first controller needs an address of its own")
	}
	return nil
}
