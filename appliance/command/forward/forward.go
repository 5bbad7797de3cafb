// Package forward is the local end of roost site forward: a port on the loopback, a proxy for OpenStack's clients, or
// the standard input and output.
//
// Promises: a port is open only on the loopback; a client whose connection the site refuses sees it reset; a burst of
// equal failures is reported once; the command ends when its user has lost access.
package forward

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/tunnel"
)

// Site opens tunnels.
type Site interface {
	Open(context.Context, tunnel.Target) (io.ReadWriteCloser, error)
}

// Handler carries one local connection until it ends. Its error is the reason why it could not begin.
type Handler func(context.Context, tunnel.Conn) error

// Listen opens a port on the loopback. The number 0 selects a free one.
func Listen(port uint16) (*net.TCPListener, error) {
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)})
	if err != nil {
		return nil, fmt.Errorf("cannot forward: %w; choose another port with --port", err)
	}
	return listener, nil
}

// Serve handles each connection, and writes the failures to warnings. It returns when ctx ends or access is denied.
func Serve(ctx context.Context, listener *net.TCPListener, warnings io.Writer, handle Handler) error {
	serving, stop := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop(nil)
	context.AfterFunc(serving, func() { listener.Close() })
	failures := &reporter{to: warnings}
	for {
		local, err := listener.AcceptTCP()
		if err != nil {
			stop(fmt.Errorf("cannot forward: %w", err)) // an earlier cause remains
			if ctx.Err() != nil {
				return nil
			}
			return context.Cause(serving)
		}
		running.Go(func() {
			defer local.Close()
			err := handle(serving, local)
			if err != nil && !errors.As(err, new(refusedRequest)) {
				local.SetLinger(0) // resets it; fails only if it is gone
			}
			if api.Denied.In(err) {
				stop(err)
			} else if serving.Err() == nil {
				failures.report(err)
			}
		})
	}
}

// reporter prints an error unless the previous connection had the same one.
type reporter struct {
	mu   sync.Mutex // guards the fields below
	to   io.Writer
	last string
}

func (r *reporter) report(err error) {
	text := ""
	if err != nil {
		text = cli.Printable(err.Error())
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if text != "" && text != r.last {
		fmt.Fprintln(r.to, "warning:", text)
	}
	r.last = text
}

// To returns a handler that connects to a target.
func To(site Site, target tunnel.Target) Handler {
	return func(ctx context.Context, local tunnel.Conn) error {
		stream, err := site.Open(ctx, target)
		if err == nil {
			tunnel.Join(ctx, stream, local) // the client sees a reset, and many cause one themselves
		}
		return err
	}
}

// Once carries one connection to a target, and fails unless it is complete.
func Once(ctx context.Context, site Site, target tunnel.Target, local tunnel.Conn) error {
	stream, err := site.Open(ctx, target)
	if err != nil {
		return err
	}
	if err := tunnel.Join(ctx, stream, local); err != nil && ctx.Err() == nil {
		return fmt.Errorf("cannot continue the tunnel to %s: %w", target, err)
	}
	return nil
}
