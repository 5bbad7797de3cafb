package proxy

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"syscall"
)

// Route forwards one port to the first healthy one of its targets.
type Route struct {
	From netip.AddrPort `json:"from"` // the host does not need to have this address yet
	To   []string       `json:"to"`   // HOST:PORT, in order of preference

	// Standby means that the first target is a local program that listens on From itself, through the wildcard
	// address. The route then listens only while that program is unhealthy and another target is healthy. The program
	// must set SO_REUSEPORT, and run as the same user as this process.
	Standby bool `json:"standby,omitempty"`

	// Check is the health check, which runs every second if there are several targets; nil: [Listens].
	Check Check `json:"-"`
	// OnDemand runs the check for each new connection instead, for targets that log every request.
	OnDemand bool `json:"-"`
}

// Forwarder serves routes while Run is running.
type Forwarder struct {
	log     *slog.Logger
	changed chan struct{} // signals new routes

	mu     sync.Mutex // guards the fields below
	routes []Route
	errs   map[netip.AddrPort]error // errors for routes that are not served
}

// New returns a forwarder that has no routes yet.
func New(log *slog.Logger) *Forwarder {
	return &Forwarder{log: log, changed: make(chan struct{}, 1), errs: map[netip.AddrPort]error{}}
}

// Configure replaces the routes. Connections stay open as long as their route has their target. It may be called at
// any time, even while Run is not running.
func (f *Forwarder) Configure(routes []Route) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.routes = slices.Clone(routes)
	signal(f.changed)
}

// signal notifies the receiver of a channel with a buffer of one. Pending signals are coalesced.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (f *Forwarder) current() []Route {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.routes
}

// Err returns the reason why a configured route is not served. It is nil if all are served, or Run is not running.
func (f *Forwarder) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []error
	for _, r := range f.routes {
		all = append(all, f.errs[r.From])
	}
	return errors.Join(all...)
}

// setError records why a route is not served, and logs a new reason.
func (f *Forwarder) setError(from netip.AddrPort, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err == nil {
		delete(f.errs, from)
		return
	}
	if last := f.errs[from]; last == nil || last.Error() != err.Error() {
		f.log.Warn("a component is unreachable through the proxy", "error", err)
	}
	f.errs[from] = err
}

// Run serves the routes until ctx ends, and closes all connections before it returns. Failures are retried; see
// [Forwarder.Err].
func (f *Forwarder) Run(ctx context.Context) error {
	served := map[netip.AddrPort]*port{}
	for {
		routes := f.current()
		for from, p := range served {
			if ctx.Err() != nil || !slices.ContainsFunc(routes, func(r Route) bool { return r.From == from }) {
				p.stop()
				delete(served, from)
			}
		}
		if ctx.Err() != nil {
			return nil
		}
		for _, r := range routes {
			if served[r.From] == nil {
				served[r.From] = f.open(ctx, r)
			}
			served[r.From].pool.configure(r)
		}
		select {
		case <-ctx.Done():
		case <-f.changed:
		}
	}
}

// rejectLoop refuses a target that is itself a route, to which a DNS name may resolve. Connections would loop forever.
func (f *Forwarder) rejectLoop(_, address string, _ syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(f.current(), func(r Route) bool { return r.From == to }) {
		return errors.New("it leads to the site's address itself; each controller needs an address of its own")
	}
	return nil
}
