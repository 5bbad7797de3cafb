package pxe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"roost/images/durable"
	"roost/images/sleep"
	"roost/pxe/dhcp"
	"roost/pxe/lease"
)

// Server is the boot server.
type Server struct {
	config  Config
	lock    *os.File // lock on the lease log; nil if there is no log
	leases  *lease.Store
	clients *clientTable
	events  chan *Event
	lost    atomic.Int64
	limiter limiter // rate limit for HTTP requests

	mu      sync.Mutex           // guards the fields below
	errs    map[string]error     // why an interface is not served, by name
	foreign map[string][]Foreign // see State
}

// New checks config and reads the lease log. Run must be called once to serve and to close the log.
func New(config Config) (*Server, error) {
	config.fill()
	if err := config.check(); err != nil {
		return nil, err
	}
	ranges, err := config.ranges()
	if err != nil {
		return nil, err
	}
	var medium durable.Medium
	var lock *os.File
	if _, err := os.Stat(config.Leases); config.Leases != "" && (config.Records == nil || err == nil) {
		medium, err = durable.Disk(config.Leases, 0o644)
		if err != nil {
			return nil, err
		}
		lock, err = lockLeases(config.Leases)
		if err != nil {
			return nil, err
		}
	}
	leases, err := lease.Open(lease.Config{
		Ranges: ranges, Medium: medium, Records: config.Records, Log: config.Log,
		Longest: max(config.Lease, config.BootLease, 10*time.Minute),
	})
	if err != nil && lock != nil {
		err = errors.Join(err, lock.Close())
	}
	if err != nil {
		return nil, err
	}
	return &Server{config: config, lock: lock, leases: leases, clients: newClientTable(),
		events: make(chan *Event, 4096), limiter: limiter{limit: config.PerHost},
		errs: map[string]error{}, foreign: map[string][]Foreign{}}, nil
}

// lockLeases locks the lease directory until the file is closed. Two servers that shared a log would assign addresses
// twice.
func lockLeases(dir string) (*os.File, error) {
	lock, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("cannot open leases: %w", err)
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot use the leases in %s: locked by another boot server (%w)", dir, err),
			lock.Close())
	}
	return lock, nil
}

// Err returns the reasons why interfaces are not being served, or nil if all are.
func (s *Server) Err() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []error
	for _, iface := range s.config.Interfaces {
		all = append(all, s.errs[iface.Name])
	}
	return errors.Join(all...)
}

// setErr records the error of an interface (nil for none) and reports whether it is a new error.
func (s *Server) setErr(name string, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.errs[name]
	s.errs[name] = err
	return err != nil && (before == nil || before.Error() != err.Error())
}

// Leases returns the addresses in use.
func (s *Server) Leases() []lease.Lease { return s.leases.Leases(time.Now()) }

// Run serves until ctx is done. It then aborts transfers, writes pending leases and returns nil. Unless WaitForPorts
// is set, it returns an error early if a port is in use or not permitted. It waits for an interface that is missing,
// down or has no address.
func (s *Server) Run(ctx context.Context) error {
	var dispatching, written sync.WaitGroup
	eventCtx, stopEvents := context.WithCancel(context.WithoutCancel(ctx))
	dispatching.Go(func() { s.dispatch(eventCtx) })
	logCtx, closeLog := context.WithCancel(context.WithoutCancel(ctx))
	var logErr error
	written.Go(func() { logErr = s.leases.Run(logCtx) })
	group, ctx := errgroup.WithContext(ctx)
	first := 0
	for _, iface := range s.config.Interfaces {
		at := first
		group.Go(func() error { return s.runInterface(ctx, iface, at) })
		if iface.Mode == Own {
			first += 1 + len(iface.Relayed)
		}
	}
	err := group.Wait()
	closeLog()
	written.Wait()
	if s.lock != nil {
		logErr = errors.Join(logErr, s.lock.Close())
	}
	stopEvents()
	dispatching.Wait()
	return errors.Join(err, logErr)
}

// Polling intervals for an interface. They ensure that serving resumes within two seconds of a change.
const (
	watchEvery = time.Second
	retryAfter = 200 * time.Millisecond
)

// runInterface serves one interface until ctx is done, and restarts after any change. first is the index of its first
// range.
func (s *Server) runInterface(ctx context.Context, iface Interface, first int) error {
	log := s.config.Log.With("interface", iface.Name)
	for started := s.config.WaitForPorts; ctx.Err() == nil; {
		binding, err := locate(iface)
		if err == nil {
			err = s.serve(ctx, iface, binding, first)
			if err != nil && !started && (errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EACCES) ||
				errors.Is(err, syscall.EPERM)) {
				return err
			}
			started = true
		}
		if err != nil && ctx.Err() == nil && s.setErr(iface.Name, err) {
			log.Warn("cannot serve interface; retrying", "error", err)
		}
		sleep.For(ctx, retryAfter)
	}
	return nil
}

// binding is the current name, index and address of an interface. Sockets are tied to one binding.
type binding struct {
	name    string
	index   int
	address netip.Addr
	prefix  netip.Prefix
}

// locate finds an interface and the server's address on it.
func locate(iface Interface) (binding, error) {
	found, err := find(iface)
	if err != nil {
		return binding{}, fmt.Errorf("cannot find interface %s: %w", iface.Name, err)
	}
	addresses, err := found.Addrs()
	if err != nil {
		return binding{}, fmt.Errorf("cannot read addresses of %s: %w", iface.Name, err)
	}
	for _, a := range addresses {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil || !iface.CanUse(prefix) {
			continue
		}
		return binding{found.Name, found.Index, prefix.Addr(), prefix.Masked()}, nil
	}
	if iface.Address.IsValid() {
		return binding{}, fmt.Errorf("cannot serve %s: it does not have address %s", iface.Name, iface.Address)
	}
	if iface.IPv6() {
		return binding{}, fmt.Errorf("cannot serve %s: it has no address in the subnet of %s", iface.Name,
			iface.Network.First)
	}
	return binding{}, fmt.Errorf("cannot serve %s: it has no IPv4 address", iface.Name)
}

// find finds an interface by name or, if the name is missing or now belongs to another NIC, by MAC address.
func find(iface Interface) (*net.Interface, error) {
	found, err := net.InterfaceByName(iface.Name)
	if iface.MAC == "" || err == nil && strings.EqualFold(found.HardwareAddr.String(), iface.MAC) {
		return found, err
	}
	list, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	for _, i := range list {
		if strings.EqualFold(i.HardwareAddr.String(), iface.MAC) {
			return &i, nil
		}
	}
	return nil, fmt.Errorf("no interface has MAC address %s", iface.MAC)
}

// service serves one interface with one binding.
type service struct {
	*Server
	ctx       context.Context // context for the DHCP engine's callbacks, which take no context
	iface     Interface
	binding   binding
	authority atomic.Int32 // dhcp.Authority
}

// errMoved stops a service when the binding of its interface changes.
var errMoved = errors.New("interface has changed")

// serve opens the sockets of an interface and serves until ctx is done or the interface changes.
func (s *Server) serve(ctx context.Context, iface Interface, at binding, first int) error {
	group, ctx := errgroup.WithContext(ctx)
	a := &service{Server: s, ctx: ctx, iface: iface, binding: at}
	a.iface.Name = at.name
	open := []func() error{
		func() error { return a.openHTTP(group) },
		func() error { return a.openTFTP(group) },
	}
	if iface.Mode != Off {
		open = append(open, func() error { return a.openDHCP(group, first) })
	}
	for _, f := range open {
		if err := f(); err != nil {
			group.Go(func() error { return err }) // stops the listeners that are already open
			return group.Wait()
		}
	}
	group.Go(a.watch)
	s.setErr(iface.Name, nil)
	s.config.Log.Info("serving", "interface", iface.Name, "mode", iface.Mode, "address", at.address, "http", a.base())
	err := group.Wait()
	if errors.Is(err, errMoved) {
		s.config.Log.Info("interface has changed, opening it again", "interface", iface.Name)
		return nil
	}
	return err
}

// watch returns errMoved when the binding changes.
func (a *service) watch() error {
	for sleep.Aligned(a.ctx, watchEvery) {
		if now, err := locate(a.iface); err != nil || now != a.binding {
			return errMoved
		}
	}
	return nil
}

func (a *service) openDHCP(group *errgroup.Group, first int) error {
	config := dhcp.Config{
		Interface: a.iface.Name, Mode: a.iface.Mode, Server: a.binding.address, Leases: a.leases,
		Lease: a.config.Lease, BootLease: a.config.BootLease, Client: a.config.Ports.DHCPClient,
		Relay:  a.config.Ports.DHCP,
		Decide: a.boot, Observe: a.observe, Owns: a.owns,
		Authority: func() dhcp.Authority { return dhcp.Authority(a.authority.Load()) },
		Log:       a.config.Log,
	}
	if a.iface.Mode == Own {
		for n, network := range append([]Network{a.iface.Network}, a.iface.Relayed...) {
			prefix := network.Prefix
			if !prefix.IsValid() {
				prefix = a.binding.prefix
			}
			if n == 0 && !prefix.Contains(a.binding.address) {
				return fmt.Errorf("cannot serve network %s on %s: its address there is %s", prefix,
					a.iface.Name, a.binding.address)
			}
			for _, end := range []netip.Addr{network.First, network.Last} {
				if end.IsValid() && !prefix.Contains(end) {
					return fmt.Errorf("cannot assign %s on %s: it is not in %s", end, a.iface.Name, prefix)
				}
			}
			if n == 0 {
				a.leases.Hold(first, a.binding.address)
			}
			config.Subnets = append(config.Subnets, dhcp.Subnet{Prefix: prefix, Range: first + n,
				Router: network.Router,
				DNS:    network.DNS, NTP: network.NTP, Domain: network.Domain})
		}
	}
	iface, err := net.InterfaceByIndex(a.binding.index)
	if err != nil {
		return fmt.Errorf("cannot find interface %s: %w", a.iface.Name, err)
	}
	if iface.Flags&net.FlagLoopback != 0 { // on any other link, only a probe can show that there is no foreign server
		a.authority.Store(int32(dhcp.Authoritative))
	}
	a.detect(group, iface, &config)
	if a.iface.IPv6() {
		return a.listen6(group, iface, dhcp.New(config))
	}
	return a.listen4(group, dhcp.New(config))
}

func (a *service) listen6(group *errgroup.Group, iface *net.Interface, engine *dhcp.Engine) error {
	server, err := dhcp.Listen6(engine, iface)
	if err != nil {
		return err
	}
	group.Go(func() error { return server.Serve(a.ctx) })
	group.Go(func() error { return a.probe(server.Probe) })
	return nil
}

func (a *service) listen4(group *errgroup.Group, engine *dhcp.Engine) error {
	for _, port := range []uint16{a.config.Ports.DHCP, a.config.Ports.BINL} {
		conn, err := dhcp.Listen(a.ctx, a.iface.Name, port, a.iface.Mode == Proxy)
		if err != nil {
			return err
		}
		server := &dhcp.Server{Engine: engine, Source: a.binding.address, BINL: port == a.config.Ports.BINL,
			Log: a.config.Log}
		group.Go(func() error { return server.Serve(a.ctx, conn) })
	}
	group.Go(func() error { return a.probe(a.probe4) })
	return nil
}

// detect enables address conflict detection in Own mode. A loopback interface does not need it.
func (a *service) detect(group *errgroup.Group, iface *net.Interface, config *dhcp.Config) {
	if a.iface.Mode != Own || iface.Flags&net.FlagLoopback != 0 || len(iface.HardwareAddr) != 6 {
		return
	}
	detector, err := dhcp.NewDetector(iface, config.Subnets[0].Prefix)
	if err != nil {
		a.config.Log.Warn("address conflict detection is disabled", "interface", iface.Name, "error", err)
		return
	}
	config.InUse = detector.InUse
	group.Go(func() error { return detector.Run(a.ctx) })
}

// observe implements dhcp.Config.Observe.
func (a *service) observe(step dhcp.Step, c Client, reason string) {
	a.clients.observe(time.Now(), step, c)
	a.emit(Event{Kind: kindOf(step), Client: a.clients.complete(c), Reason: reason})
	if step == dhcp.Exhausted {
		a.config.Log.Warn("DHCP address range is exhausted", "interface", c.Interface, "mac", c.MAC)
	}
	if step == dhcp.Declined {
		a.config.Log.Warn("address is in use by another machine; quarantining it for a few minutes",
			"interface", c.Interface, "address", c.Address, "reason", reason)
	}
}

// identify returns the client with the source address of a TFTP or HTTP request.
func (a *service) identify(address netip.Addr) (Client, bool) {
	now := time.Now()
	switch a.iface.Mode {
	case Own:
		held, ok := a.leases.Holder(now, address)
		if !ok {
			return Client{}, false
		}
		if c, ok := a.clients.byHardwareAddr(now, net.HardwareAddr(held.Key)); ok {
			c.Address = address
			return c, true
		}
		return Client{Interface: a.iface.Name, MAC: net.HardwareAddr(held.Key), Address: address}, true
	case Proxy:
		if c, ok := a.clients.byIP(now, address); ok {
			return c, true
		}
		c, ok := a.clients.byHardwareAddr(now, neighbor(a.binding.index, address))
		c.Address = address
		return c, ok
	}
	c := Client{Interface: a.iface.Name, MAC: neighbor(a.binding.index, address), Address: address}
	return c, a.binding.prefix.Contains(address)
}

// base is the URL of the HTTP server.
func (a *service) base() string {
	return fmt.Sprintf("http://%s", netip.AddrPortFrom(a.binding.address, a.config.Ports.HTTP))
}
