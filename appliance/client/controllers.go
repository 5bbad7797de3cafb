package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
)

const (
	fallbackDelay    = 300 * time.Millisecond // delay before the next controller is dialed in parallel
	connectTimeout   = 10 * time.Second
	handshakeTimeout = 15 * time.Second
	maxControllers   = 16 // per site
)

// controllers tracks the endpoints of a site: the initial one, and the list in every response.
type controllers struct {
	connect func(ctx context.Context, network, address string) (net.Conn, error) // connects without TLS
	persist func(urls []string) error                                            // may be nil
	spare   string                                                               // see [Config]
	tunnel  bool                                                                 // see [Config]
	skips   atomic.Uint64                                                        // calls of TryNextController

	mu        sync.Mutex // guards the fields below
	first     string     // endpoint that the client was created with
	current   string     // endpoint that responded last
	listed    []string   // URLs in the latest response
	persisted []string   // URLs as last persisted
}

// endpoint returns the host and port of a controller's URL, or "" if the URL is invalid.
func endpoint(text string) string {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" {
		return ""
	}
	return net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443"))
}

// endpoints returns all endpoints of the site, starting with the one that responded last.
func (c *controllers) endpoints() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := []string{c.current}
	add := func(endpoint string) {
		if endpoint != "" && !slices.Contains(out, endpoint) {
			out = append(out, endpoint)
		}
	}
	add(c.first)
	for _, url := range c.listed {
		add(endpoint(url))
	}
	add(c.spare)
	return out
}

func (c *controllers) prefer(endpoint string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.current = endpoint
}

// observe reads the list of controllers from a response. If it cannot be persisted, the next response retries that.
func (c *controllers) observe(header http.Header) {
	var urls []string
	for text := range strings.SplitSeq(header.Get(api.ControllersHeader), ",") {
		if endpoint(text) != "" && len(urls) < maxControllers {
			urls = append(urls, text)
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(urls) == 0 || c.tunnel || slices.Equal(urls, c.persisted) {
		return
	}
	c.listed = urls
	if c.persist == nil || c.persist(slices.Clone(urls)) == nil {
		c.persisted = urls
	}
}

// failoverError reports that a controller is unreachable while another one is reachable. Nothing was sent.
type failoverError struct {
	endpoint string // the reachable one
	cause    error
}

func (e *failoverError) Error() string {
	return fmt.Sprintf("%v; the site's controller at %s is reachable, try again", e.cause, e.endpoint)
}

// unreachableError holds the errors of all controllers when none is reachable.
type unreachableError []error

func (u unreachableError) Error() string {
	return strings.ReplaceAll(errors.Join(u...).Error(), "\n", "; ")
}
func (u unreachableError) Unwrap() []error { return u }

// dial connects to the controller at address. While that does not respond, it also dials the others, one after
// another. If one of them connects first, it returns a [failoverError].
func (c *controllers) dial(ctx context.Context, conf *tls.Config, address string) (net.Conn, error) {
	others := slices.DeleteFunc(c.endpoints(), func(endpoint string) bool { return endpoint == address })
	if len(others) == 0 {
		return c.dialTLS(ctx, conf, address)
	}
	type result struct {
		endpoint string
		conn     net.Conn
		err      error
	}
	ctx, cancel := context.WithCancel(ctx)
	results := make(chan result)
	running := 0
	defer func() {
		cancel()
		for ; running > 0; running-- {
			if late := <-results; late.err == nil {
				late.conn.Close()
			}
		}
	}()
	try := func(endpoint string) {
		running++
		go func() {
			conn, err := c.dialTLS(ctx, conf, endpoint)
			results <- result{endpoint, conn, err}
		}()
	}
	try(address)
	var failed unreachableError
	next := time.NewTicker(fallbackDelay)
	defer next.Stop()
	for running > 0 {
		select {
		case r := <-results:
			running--
			if r.err == nil && r.endpoint == address {
				return r.conn, nil
			}
			if r.err == nil {
				r.conn.Close()
				cause := fmt.Errorf("controller %s does not respond", address)
				return nil, &failoverError{r.endpoint, errors.Join(append([]error{cause}, failed...)...)}
			}
			failed = append(failed, fmt.Errorf("https://%s: %w", r.endpoint, r.err))
			next.Reset(fallbackDelay)
		case <-next.C:
		}
		if len(others) > 0 {
			try(others[0])
			others = others[1:]
		}
	}
	return nil, failed
}

// dialTLS connects to one address and verifies the server against the site's root certificate.
func (c *controllers) dialTLS(ctx context.Context, conf *tls.Config, address string) (net.Conn, error) {
	conn, err := c.connect(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	if err := checkSource(conn.LocalAddr(), conn.RemoteAddr()); err != nil {
		conn.Close()
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, handshakeTimeout, errors.New("the TLS handshake timed out"))
	defer cancel()
	secured := tls.Client(conn, conf)
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}
