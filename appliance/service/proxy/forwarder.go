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

	"roost/images/sleep"
)

// Route forwards one port to a target. The host does not need to have the address in From yet.
type Route struct {
	From netip.AddrPort
	To   string // HOST:PORT
}

// Forwarder serves routes while Run is running.
type Forwarder struct {
	log *slog.Logger

	mu      sync.Mutex // guards the fields below
	routes  []Route
	changed chan struct{}   // closed when the routes change
	errs    map[Route]error // for routes that are not served
}

// New returns a forwarder that has no routes yet.
func New(log *slog.Logger) *Forwarder {
	return &Forwarder{log: log, changed: make(chan struct{}), errs: map[Route]error{}}
}

// Configure replaces the routes. Connections on unchanged routes stay open. It may be called at any time, even while
// Run is not running.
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

// Err returns the reason why a configured route is not served. It is nil if all are served, or Run is not running.
func (f *Forwarder) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []error
	for _, r := range f.routes {
		all = append(all, f.errs[r])
	}
	return errors.Join(all...)
}

func (f *Forwarder) setError(r Route, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		delete(f.errs, r)
	} else {
		f.errs[r] = err
	}
}

// Run serves the routes until ctx ends, and closes all connections before it returns. Failures are retried; see
// [Forwarder.Err].
func (f *Forwarder) Run(ctx context.Context) error {
	served := map[Route]func(){} // each function stops its route and waits for it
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
	serving.Go(func() { f.serveWithRetry(ctx, r) })
	return func() {
		stop()
		serving.Wait()
	}
}

const retryDelay = time.Second // before the next attempt to listen

// serveWithRetry serves a route until ctx ends, and starts over after a failure.
func (f *Forwarder) serveWithRetry(ctx context.Context, r Route) {
	defer f.setError(r, nil)
	lastLogged := ""
	for {
		err := f.serve(ctx, r)
		if ctx.Err() != nil {
			return
		}
		err = fmt.Errorf("cannot forward port %d of the site's address %s: %w", r.From.Port(), r.From.Addr(), err)
		f.setError(r, err)
		if err.Error() != lastLogged {
			lastLogged = err.Error()
			f.log.Warn("a component is unreachable at the site's address", "error", err)
		}
		if !sleep.For(ctx, retryDelay) {
			return
		}
	}
}

const maxConnections = 512 // per route

// keepAlive detects a dead peer within a minute.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 10 * time.Second, Count: 3}

// serve accepts connections until ctx ends or the listener fails. It closes the listener first and then all
// connections, so that a client that reconnects immediately reaches the next listener.
func (f *Forwarder) serve(ctx context.Context, r Route) error {
	var relaying sync.WaitGroup
	defer relaying.Wait()
	open, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	settings := net.ListenConfig{KeepAliveConfig: keepAlive, Control: freeBind}
	listener, err := settings.Listen(ctx, "tcp", r.From.String())
	if err != nil {
		return err
	}
	defer listener.Close()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	f.setError(r, nil)
	relay := &relay{
		route: r, log: f.log,
		dialer: net.Dialer{Timeout: dialTimeout, KeepAliveConfig: keepAlive, Control: f.rejectLoop},
	}
	slots := make(chan struct{}, maxConnections)
	for {
		c, err := listener.Accept()
		if err != nil {
			return err
		}
		client := c.(*net.TCPConn)
		select {
		case slots <- struct{}{}:
			relaying.Go(func() {
				defer func() { <-slots }()
				relay.pass(open, client)
			})
		default:
			relay.refuse(client, fmt.Errorf("%d connections are open", maxConnections))
		}
	}
}

// freeBind lets a socket bind to an address that the host does not have yet.
func freeBind(network, _ string, c syscall.RawConn) error {
	var err error
	level, option := unix.IPPROTO_IP, unix.IP_FREEBIND
	if network == "tcp6" {
		level, option = unix.IPPROTO_IPV6, unix.IPV6_FREEBIND
	}
	return errors.Join(c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, 1) }), err)
}

// rejectLoop refuses a target that is itself a route, to which a DNS name may resolve. Connections would loop forever.
func (f *Forwarder) rejectLoop(_, address string, _ syscall.RawConn) error {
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
