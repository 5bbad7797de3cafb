package proxy

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"
)

// Timeouts for connecting to a target.
const (
	dialTimeout = 3 * time.Second
	skipTimeout = time.Second // timeout if there is another one to try
)

// relay forwards the connections of one route.
type relay struct {
	from     netip.AddrPort
	pool     *pool
	log      *slog.Logger
	dialer   net.Dialer
	refusing atomic.Bool // the last connection was refused, and that was logged
}

// connect connects to the first target that accepts.
func (r *relay) connect() (*net.TCPConn, session, error) {
	choices := r.pool.choices()
	errs := []error{errors.New("no target accepts it")}
	onDemand := r.pool.current().OnDemand && len(choices) > 1
	for i, next := range choices {
		if onDemand {
			if err := r.pool.check(next.session, next.target); err != nil {
				errs = append(errs, err)
				continue
			}
		}
		dialer := r.dialer
		dialer.Timeout = skipTimeout
		if i == len(choices)-1 {
			dialer.Timeout = dialTimeout
		}
		c, err := dialer.DialContext(next.session, "tcp", next.target.address)
		if err == nil {
			return c.(*net.TCPConn), next.session, nil
		}
		errs = append(errs, err)
	}
	return nil, session{}, errors.Join(errs...)
}

// pass connects a client to a target until both directions are closed, one of them fails, or the session is reset.
func (r *relay) pass(client *net.TCPConn) {
	target, session, err := r.connect()
	if err != nil {
		r.refuse(client, err)
		return
	}
	r.refusing.Store(false)
	defer client.Close()
	defer target.Close()
	broken := func() { reset(client); reset(target) }
	defer context.AfterFunc(session, broken)()
	forward := func(to, from *net.TCPConn) {
		_, err := io.Copy(to, from)
		if err == nil {
			err = to.CloseWrite()
		}
		if err != nil {
			broken()
		}
	}
	var both sync.WaitGroup
	both.Go(func() { forward(target, client) })
	both.Go(func() { forward(client, target) })
	both.Wait()
}

// refuse resets a client's connection. Only the first of consecutive refusals is logged.
func (r *relay) refuse(client *net.TCPConn, err error) {
	reset(client)
	if !r.refusing.Swap(true) {
		r.log.Warn("a connection to the proxy is refused", "address", r.from, "error", err)
	}
}

// reset closes a connection with a TCP RST, so that the peer sees an error.
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0) // fails only if it is already closed
	c.Close()
}
