package proxy

import (
	"context"
	"io"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

const dialTimeout = 3 * time.Second // for connecting to the target

// relay forwards the connections of one route.
type relay struct {
	route    Route
	log      *slog.Logger
	dialer   net.Dialer
	refusing atomic.Bool // the last connection was refused, and that was logged
}

// pass connects a client to the target until both directions are closed, one of them fails, or ctx ends.
func (r *relay) pass(ctx context.Context, client *net.TCPConn) {
	c, err := r.dialer.DialContext(ctx, "tcp", r.route.To)
	if err != nil {
		r.refuse(client, err)
		return
	}
	r.refusing.Store(false)
	target := c.(*net.TCPConn)
	defer client.Close()
	defer target.Close()
	broken := func() { reset(client); reset(target) }
	defer context.AfterFunc(ctx, broken)()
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
		r.log.Warn("a connection to the site's address is refused", "address", r.route.From, "target", r.route.To,
			"error", err)
	}
}

// reset closes a connection with a TCP RST, so that the peer sees an error.
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0) // fails only if it is already closed
	c.Close()
}
