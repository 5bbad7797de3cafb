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

const patience = 3 * time.Second // with a target that does not answer

// line passes on the connections of one route.
type line struct {
	route  Route
	log    *slog.Logger
	dialer net.Dialer
	cut    atomic.Bool // the last connection was refused, and the journal has it
}

// pass connects a client to the target until both directions have ended, one broke, or ctx ends.
func (l *line) pass(ctx context.Context, client *net.TCPConn) {
	c, err := l.dialer.DialContext(ctx, "tcp", l.route.To)
	if err != nil {
		l.refuse(client, err)
		return
	}
	l.cut.Store(false)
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

// refuse ends a client's connection at once. The journal says why when that begins.
func (l *line) refuse(client *net.TCPConn, err error) {
	reset(client)
	if !l.cut.Swap(true) {
		l.log.Warn("a connection to the site's address is refused", "address", l.route.From, "target", l.route.To,
			"error", err)
	}
}

// reset closes a connection so that its other end knows that it broke.
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0) // fails where it is closed already
	c.Close()
}
