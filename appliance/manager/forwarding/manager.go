package forwarding

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/tunnel"
	"roost/images"
)

// Limits of open connections. Each buffers up to 512 KiB.
const (
	MaxPerOperator = 100 // below the 250 streams of an HTTP/2 connection, so that the next one gets its error
	MaxPerSite     = 250
)

// Config configures a [Manager]. All fields are required, except for Allow and Now.
type Config struct {
	Store *store.Store
	VM    func(ctx context.Context, ref string) (*vm.Endpoints, error)
	Pod   func(context.Context, kubernetes.BackendQuery) (kubernetes.Backend, error)
	BMC   func(ctx context.Context, host string) (*api.BMC, error)

	Self   func(*store.Tx) *spec.Config                   // returns this controller's configuration
	Hosts  func(*store.Tx) []netip.Prefix                 // returns the addresses of all hosts
	BMCs   func(*store.Tx) []string                       // returns the names or addresses of all BMCs
	Leases func(*store.Tx, net.HardwareAddr) []netip.Addr // returns the site's DHCP leases of a NIC

	// Allow checks an address before connecting to it. The default allows any address of another machine.
	Allow func(netip.Addr) error
	Now   func() time.Time
}

// Manager opens the connections of tunnels on the active controller.
type Manager struct {
	config Config

	mu      sync.Mutex // guards the fields below, and the field used of each lookup
	open    map[*slot]bool
	lookups map[Request]*lookup
}

// Request is an operator's request for a connection.
type Request struct {
	By     store.Actor
	Key    images.Digest // fingerprint of the operator's key
	Target tunnel.Target
}

// slot counts a connection toward the limits.
type slot struct {
	Request
	cancel context.CancelFunc
}

// New returns a manager.
func New(config Config) *Manager {
	if config.Now == nil {
		config.Now = time.Now
	}
	return &Manager{config: config, open: map[*slot]bool{}, lookups: map[Request]*lookup{}}
}

// Run runs while this controller is active, and then ends all connections.
func (m *Manager) Run(ctx context.Context) error {
	m.config.Store.Follow(ctx, []string{"site"}, 0, time.Minute, m.endDemoted)
	for _, s := range m.slots() {
		s.cancel()
	}
	return nil
}

// endDemoted ends the connections to services whose operator has a lower role now. The server compares the role only
// with that of the route, but some namespaces need a higher one.
func (m *Manager) endDemoted(ctx context.Context) {
	open := m.slots()
	m.config.Store.View(ctx, func(tx *store.Tx) error { // after a failure, the next pass repeats it
		site := store.Sites().Get(tx, "site")
		for _, s := range open {
			o := store.Operator(tx, site, s.Key)
			if s.Target.Kind == tunnel.Service && (o == nil || api.RoleRank(o.Role) < api.RoleRank(s.By.Role)) {
				s.cancel()
			}
		}
		return nil
	})
}

func (m *Manager) slots() []*slot {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Keys(m.open))
}

// Check resolves and audits a target, and returns its preferred address and port.
func (m *Manager) Check(ctx context.Context, r Request) (address string, err error) {
	ctx, release, err := m.reserve(ctx, r)
	if err != nil {
		return "", cannot(r.Target, err)
	}
	defer release()
	d, err := m.lookUp(ctx, r)
	if err != nil {
		return "", cannot(r.Target, err)
	}
	return d.peers[0].address(), nil
}

// Connect resolves and audits a target, connects to it, and calls use. That must return when its context ends.
func (m *Manager) Connect(ctx context.Context, r Request, use func(context.Context, *net.TCPConn)) error {
	ctx, release, err := m.reserve(ctx, r)
	if err != nil {
		return cannot(r.Target, err)
	}
	defer release()
	d, err := m.lookUp(ctx, r)
	if err != nil {
		return cannot(r.Target, err)
	}
	conn, err := d.dial(ctx)
	if err != nil {
		return cannot(r.Target, err)
	}
	defer conn.Close()
	use(ctx, conn)
	return nil
}

// reserve takes a slot until release is called. The context also ends with the epoch.
func (m *Manager) reserve(ctx context.Context, r Request) (_ context.Context, release func(), err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	own := 0
	for s := range m.open {
		if s.Key == r.Key {
			own++
		}
	}
	switch {
	case own >= MaxPerOperator:
		return nil, nil, api.Busy.Errorf("you have %d open connections, which is the limit; close some", own)
	case len(m.open) >= MaxPerSite:
		return nil, nil, api.Busy.Errorf("the site has %d open connections, which is the limit; roost audit shows "+
			"who uses tunnels", len(m.open))
	}
	ctx, cancel := context.WithCancel(ctx)
	s := &slot{r, cancel}
	m.open[s] = true
	return ctx, func() {
		cancel()
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.open, s)
	}, nil
}

// described is an error of another manager, which names the VM or the host already.
type described struct{ error }

func (d described) Unwrap() error { return d.error }

// cannot names the target in a problem.
func cannot(target tunnel.Target, err error) error {
	p, ok := errors.AsType[*api.Problem](err)
	if !ok || errors.As(err, new(described)) {
		return err
	}
	out := *p
	out.Detail = "cannot open a tunnel to " + api.Sanitize(target.String(), 300) + ": " + p.Detail
	return &out
}

// conflict returns an error about the current state, with the next step.
func conflict(detail, hint string) error {
	return &api.Problem{Kind: api.Conflict, Detail: detail, Hint: hint}
}
