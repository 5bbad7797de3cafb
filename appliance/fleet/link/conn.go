package link

import (
	"context"
	"crypto/tls"
	"fmt"
	"math"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"
)

// conn is a WebSocket as a byte stream.
type conn struct {
	net.Conn
	socket  *websocket.Conn
	onClose func() // may be nil
}

// accepted is the hub's side of a link.
type accepted struct {
	*conn
	remote    address
	keepalive time.Duration
	idle      *time.Timer // nil without keepalives
}

// sendKeepalives sends an empty message whenever nothing was written for a time, so that proxies keep the connection.
// The peer's reader skips it, and unlike a ping it needs no reply.
func (a *accepted) sendKeepalives() {
	a.idle = time.AfterFunc(math.MaxInt64, func() { a.Write(nil) }) // the reader sees any failure
	a.idle.Reset(a.keepalive)
}

func (a *accepted) Write(p []byte) (int, error) {
	n, err := a.conn.Write(p)
	if err == nil && a.idle != nil {
		a.idle.Reset(a.keepalive)
	}
	return n, err
}

func (a *accepted) Close() error {
	if a.idle != nil {
		a.idle.Stop()
	}
	return a.conn.Close()
}

func (a *accepted) RemoteAddr() net.Addr { return a.remote }

func newConn(socket *websocket.Conn) *conn {
	return &conn{Conn: websocket.NetConn(context.Background(), socket, websocket.MessageBinary), socket: socket}
}

// Close omits the closing handshake, which would wait for a dead peer. The inner TLS detects truncation.
func (c *conn) Close() error {
	if c.onClose != nil {
		c.onClose()
	}
	err := c.socket.CloseNow()
	c.Conn.Close() // releases its timers
	return err
}

// Accept upgrades a request to a link, and completes the inner handshake with the hub's certificate. It requests a
// client certificate without verifying it. The result is for a server with [HTTP2], and has the request's remote
// address. If keepalive is positive, the link is never idle for longer.
func Accept(w http.ResponseWriter, r *http.Request, hub *tls.Certificate, keepalive time.Duration) (net.Conn, error) {
	socket, err := websocket.Accept(w, r, nil)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), Timeout)
	defer cancel()
	raw := &accepted{conn: newConn(socket), remote: address(r.RemoteAddr), keepalive: keepalive}
	if keepalive > 0 {
		raw.sendKeepalives()
	}
	secured := tls.Server(raw, &tls.Config{
		MinVersion: tls.VersionTLS13, NextProtos: []string{"h2"}, Certificates: []tls.Certificate{*hub},
		ClientAuth: tls.RequestClientCert, SessionTicketsDisabled: true,
	})
	if err := secured.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, fmt.Errorf("cannot accept link: %w", err)
	}
	return secured, nil
}

// HTTP2 returns the settings of the hub's side of a link. With Go's default windows, one stalled call would block all
// other requests of its link.
func HTTP2() *http.HTTP2Config {
	return &http.HTTP2Config{
		MaxReceiveBufferPerStream: 256 << 10, MaxReceiveBufferPerConnection: 4<<20 - 1, MaxConcurrentStreams: 64,
		MaxReadFrameSize: 16 << 10, WriteByteTimeout: 2 * Timeout, SendPingTimeout: 24 * Timeout, PingTimeout: Timeout,
	}
}

// Listener is a [net.Listener] for connections that originate in this process.
type Listener struct {
	address address
	conns   chan net.Conn
	closed  chan struct{}
	close   func()
}

// NewListener returns a listener. Connections from its Dial have the given name as their source address.
func NewListener(name string) *Listener {
	l := &Listener{address: address(name + ":0"), conns: make(chan net.Conn), closed: make(chan struct{})}
	l.close = sync.OnceFunc(func() { close(l.closed) })
	return l
}

// Accept implements [net.Listener].
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements [net.Listener].
func (l *Listener) Close() error { l.close(); return nil }

// Addr implements [net.Listener].
func (l *Listener) Addr() net.Addr { return l.address }

// Offer passes a connection to Accept. It closes the connection if that fails.
func (l *Listener) Offer(ctx context.Context, c net.Conn) error {
	select {
	case l.conns <- c:
		return nil
	case <-l.closed:
	case <-ctx.Done():
	}
	c.Close()
	return net.ErrClosed
}

// Dial connects to the listener. It ignores the network and the address.
func (l *Listener) Dial(ctx context.Context, _, _ string) (net.Conn, error) {
	near, far := net.Pipe()
	if err := l.Offer(ctx, &namedConn{far, l.address}); err != nil {
		return nil, err
	}
	return near, nil
}

type address string

func (a address) Network() string { return "link" }
func (a address) String() string  { return string(a) }

type namedConn struct {
	net.Conn
	remote address
}

func (c *namedConn) RemoteAddr() net.Addr { return c.remote }
