package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"roost/images/sleep"
)

const (
	maxConnections = 512         // per route
	retryDelay     = time.Second // pause before the next attempt to listen
)

// keepAlive detects a dead peer within a minute.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 30 * time.Second, Interval: 10 * time.Second, Count: 3}

// port serves one route.
type port struct {
	forwarder *Forwarder
	from      netip.AddrPort
	pool      *pool
	relay     *relay
	slots     chan struct{} // one element for each connection
	relaying  sync.WaitGroup
	stop      func() // returns when all connections are closed
}

// open starts to serve a route.
func (f *Forwarder) open(ctx context.Context, r Route) *port {
	targets := newPool(r, f.log)
	p := &port{forwarder: f, from: r.From, pool: targets, slots: make(chan struct{}, maxConnections), relay: &relay{
		from: r.From, pool: targets, log: f.log, dialer: net.Dialer{KeepAliveConfig: keepAlive, Control: f.rejectLoop},
	}}
	ctx, cancel := context.WithCancel(ctx)
	var listening sync.WaitGroup
	listening.Go(func() { p.run(ctx) })
	p.stop = func() {
		cancel()
		listening.Wait() // first, so that a client that reconnects immediately reaches the next listener
		targets.close()
		p.relaying.Wait()
	}
	return p
}

// run listens whenever the route needs it, until ctx ends.
func (p *port) run(ctx context.Context) {
	defer p.forwarder.setError(p.from, nil)
	for ctx.Err() == nil {
		mode := p.pool.mode()
		if mode == idle {
			p.forwarder.setError(p.from, nil)
			p.pool.awaitChange(ctx, mode)
		} else if err := p.listen(ctx, mode); err != nil {
			p.forwarder.setError(p.from,
				fmt.Errorf("cannot forward port %d of address %s: %w", p.from.Port(), p.from.Addr(), err))
			sleep.For(ctx, retryDelay)
		}
	}
}

// listen accepts connections until ctx ends, the mode changes or the listener fails. Connections stay open.
func (p *port) listen(ctx context.Context, mode mode) error {
	settings := net.ListenConfig{KeepAliveConfig: keepAlive, Control: mode.control}
	listener, err := settings.Listen(ctx, "tcp", p.from.String())
	if err != nil {
		return err
	}
	p.forwarder.setError(p.from, nil)
	ctx, cancel := context.WithCancel(ctx)
	var closing sync.WaitGroup
	defer closing.Wait()
	defer cancel()
	closing.Go(func() {
		p.pool.awaitChange(ctx, mode)
		listener.Close()
	})
	for {
		c, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
		client := c.(*net.TCPConn)
		select {
		case p.slots <- struct{}{}:
			p.relaying.Go(func() {
				defer func() { <-p.slots }()
				p.relay.pass(client)
			})
		default:
			p.relay.refuse(client, fmt.Errorf("%d connections are open", maxConnections))
		}
	}
}

// mode is how a route listens.
type mode int

const (
	idle      mode = iota // not at all: the local program gets the connections
	exclusive             // listening as the only program on the port
	shared                // beside the local program; the kernel prefers the listener with the specific address
)

// control sets the options of a listening socket. It may bind to an address that the host does not have yet.
func (m mode) control(network, _ string, c syscall.RawConn) error {
	err := setOption(c, unix.IPPROTO_IP, unix.IP_FREEBIND, 1)
	if strings.HasSuffix(network, "6") {
		err = setOption(c, unix.IPPROTO_IPV6, unix.IPV6_FREEBIND, 1)
	}
	if err == nil && m == shared {
		err = setOption(c, unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
	}
	return err
}

func setOption(c syscall.RawConn, level, option, value int) error {
	var err error
	controlErr := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), level, option, value) })
	return errors.Join(controlErr, err)
}
