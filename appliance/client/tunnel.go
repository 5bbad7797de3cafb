package client

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"sync/atomic"
	"time"

	"roost/appliance/tunnel"
)

// Pings keep an idle tunnel open through NAT. Their timeout is long, because a failover would not save a connection.
const (
	tunnelPingAfter   = 15 * time.Second
	tunnelPingTimeout = 45 * time.Second
)

// Tunnels opens connections to targets at a site. They share one connection to the active controller, which is opened
// again if it breaks. It is safe for concurrent use.
type Tunnels struct {
	site *Client
	http *http.Client
}

// Tunnels returns a client for tunnels. It does not connect.
func (c *Client) Tunnels() *Tunnels {
	conf := c.tls.Clone()
	conf.NextProtos = []string{"h2"}
	open := func() *pools {
		pool := &http.Transport{
			ForceAttemptHTTP2: true, IdleConnTimeout: 90 * time.Second, DisableCompression: true,
			MaxConnsPerHost: 1, // otherwise each request of a burst would dial
			DialTLSContext: func(ctx context.Context, _, address string) (net.Conn, error) {
				return c.controllers.dial(ctx, conf, address)
			},
			HTTP2: &http.HTTP2Config{
				SendPingTimeout: tunnelPingAfter, PingTimeout: tunnelPingTimeout, StrictMaxConcurrentRequests: true,
			},
		}
		return &pools{pool, pool}
	}
	return &Tunnels{site: c, http: &http.Client{Transport: newTransport(c.controllers, c.plain.retired, open)}}
}

// Close closes the connection to the site if no tunnel uses it.
func (t *Tunnels) Close() { t.http.CloseIdleConnections() }

// Check has the site authorize and resolve a target without connecting to it, and returns its address and port.
func (t *Tunnels) Check(ctx context.Context, target tunnel.Target) (address string, err error) {
	response, err := t.send(ctx, target, url.Values{"check": {"true"}}, nil)
	if err != nil {
		return "", err
	}
	response.Body.Close()
	return response.Header.Get(tunnel.AddressHeader), nil
}

// Open connects to a target, and returns the stream for [tunnel.Join]. It lasts until it is closed or ctx ends.
func (t *Tunnels) Open(ctx context.Context, target tunnel.Target) (io.ReadWriteCloser, error) {
	// Nothing is written before the site has accepted the request, so it can be repeated at another controller.
	var up atomic.Pointer[io.PipeWriter]
	body := func() (io.ReadCloser, error) {
		r, w := io.Pipe()
		up.Store(w)
		return r, nil
	}
	response, err := t.send(ctx, target, url.Values{}, body)
	if err != nil {
		return nil, err
	}
	return tunnelStream{response.Body, up.Load()}, nil
}

// send returns a successful response. body may be nil.
func (t *Tunnels) send(
	ctx context.Context, target tunnel.Target, query url.Values, body func() (io.ReadCloser, error),
) (*http.Response, error) {
	if err := target.Validate(); err != nil {
		return nil, fmt.Errorf("cannot open a tunnel to %s: %w", target, err)
	}
	if target.Port != 0 {
		query.Set("port", strconv.Itoa(int(target.Port)))
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, t.site.URL()+target.Path(), nil)
	if err != nil {
		return nil, fmt.Errorf("cannot create request: %w", err)
	}
	request.URL.RawQuery = query.Encode()
	if body != nil {
		request.Body, _ = body() // it never fails
		request.GetBody = body
	}
	response, err := t.site.doWith(t.http, request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode >= http.StatusMultipleChoices {
		defer response.Body.Close()
		return nil, problem(response)
	}
	return response, nil
}

// tunnelStream is the bodies of a request and its response.
type tunnelStream struct {
	down io.ReadCloser
	up   *io.PipeWriter
}

func (s tunnelStream) Read(p []byte) (int, error)  { return s.down.Read(p) }
func (s tunnelStream) Write(p []byte) (int, error) { return s.up.Write(p) }

func (s tunnelStream) Close() error {
	s.up.Close()
	return s.down.Close()
}
