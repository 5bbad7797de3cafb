package link

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/coder/websocket"

	"roost/appliance/api"
)

const (
	// Host is the host of every request on a link.
	Host = "hub.roost.internal"
	// Timeout limits a handshake, and a request that is not a stream.
	Timeout = 30 * time.Second

	stagger     = 3 * time.Second // pause between the attempts at two URLs
	maxResponse = 64 << 20        // bytes
)

// ErrUnknownKey means that a server responded, but not with the hub's key. The fleet may have a new charter.
var ErrUnknownKey = errors.New("the server does not have the hub key of the fleet's charter")

// Route is the way from a client to the hub. The zero value dials directly.
type Route struct {
	Proxy func(*http.Request) (*url.URL, error)
	Dial  func(ctx context.Context, network, address string) (net.Conn, error)
}

// outer returns the client for the connection that carries a link.
func (r Route) outer() *http.Client {
	if r.Dial == nil {
		r.Dial = (&net.Dialer{KeepAlive: -1}).DialContext // TCP keepalives would double the traffic of an idle link
	}
	return &http.Client{Transport: &http.Transport{
		Proxy: r.Proxy, DialContext: r.Dial, TLSHandshakeTimeout: Timeout,
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, // see the package's documentation
		OnProxyConnectResponse: func(_ context.Context, _ *url.URL, _ *http.Request, response *http.Response) error {
			if response.StatusCode != http.StatusOK {
				return refusal(response.StatusCode, true)
			}
			return nil
		},
	}}
}

// Charter downloads the charter that a server offers. The caller must verify it.
func (r Route) Charter(ctx context.Context, base string) (*api.SignedDocument, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/charter", nil)
	if err != nil {
		return nil, fmt.Errorf("cannot use the hub's URL: %w", err)
	}
	request.Close = true
	response, err := r.outer().Do(request)
	if err != nil {
		return nil, fmt.Errorf("cannot reach the hub: %s: %w", base, r.explain(base, nil, err))
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusForbidden || response.StatusCode > http.StatusInternalServerError {
		return nil, fmt.Errorf("cannot reach the hub: %s: %w", base, r.explain(base, response, nil))
	}
	out := &api.SignedDocument{}
	if json.NewDecoder(io.LimitReader(response.Body, 1<<20)).Decode(out) != nil || out.Document == nil {
		return nil, fmt.Errorf("cannot get the charter: %s is not a hub (%s)", base, response.Status)
	}
	return out, nil
}

// Config configures a [Client].
type Config struct {
	Route
	URLs        []string         // base URLs of the hub, tried in order
	Key         *ecdsa.PublicKey // the hub's key
	Certificate *tls.Certificate // nil: anonymous
	Frames      FrameSize        // for the data of calls; [SiteFrames] if zero
}

// Client sends requests to a hub. It connects on demand, and is safe for concurrent use.
type Client struct {
	config    Config
	transport *http.Transport

	mu     sync.Mutex // guards the fields below
	conns  map[*conn]bool
	closed bool
	url    string
}

// NewClient returns a client. It does not connect.
func NewClient(config Config) *Client {
	c := &Client{config: config, conns: map[*conn]bool{}}
	c.transport = &http.Transport{
		ForceAttemptHTTP2: true, DialTLSContext: c.dial,
		// The pings are rarer than any heartbeat. They end a connection that a NAT has dropped.
		HTTP2: &http.HTTP2Config{SendPingTimeout: 11 * time.Minute, PingTimeout: Timeout},
	}
	return c
}

// Transport returns the transport for requests to [Host]. Its type is hidden, so that no caller makes a copy that
// uses HTTP/1.1.
func (c *Client) Transport() http.RoundTripper { return struct{ http.RoundTripper }{c.transport} }

// Close ends all requests and calls.
func (c *Client) Close() {
	c.mu.Lock()
	conns := c.conns
	c.conns = nil
	c.closed = true
	c.mu.Unlock()
	for open := range conns {
		open.Close()
	}
}

// URL returns the base URL of the last connection, or "" before the first.
func (c *Client) URL() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.url
}

// dialError is the failure of one of the hub's URLs.
type dialError struct {
	url string
	err error
}

func (e *dialError) Error() string { return e.url + ": " + e.err.Error() }
func (e *dialError) Unwrap() error { return e.err }

// UnknownKeyURL returns the first URL that failed with [ErrUnknownKey] in err, or "".
func UnknownKeyURL(err error) string {
	switch e := err.(type) {
	case *dialError:
		if errors.Is(e.err, ErrUnknownKey) {
			return e.url
		}
	case interface{ Unwrap() error }:
		return UnknownKeyURL(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			if url := UnknownKeyURL(inner); url != "" {
				return url
			}
		}
	}
	return ""
}

// dial returns the first connection that works. It tries the next URL when one has failed or is slow, so that a hub
// that hangs does not hide its standby.
func (c *Client) dial(ctx context.Context, _, _ string) (winner net.Conn, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	urls := c.config.URLs
	ended := make(chan int)
	conns := make([]net.Conn, len(urls))
	errs := make([]error, len(urls))
	for next, running := 0, 0; running > 0 || winner == nil && next < len(urls); {
		var slow <-chan time.Time
		if i := next; winner == nil && i < len(urls) {
			go func() { conns[i], errs[i] = c.dialURL(ctx, urls[i]); ended <- i }()
			next++
			running++
			slow = time.After(stagger)
		}
		select {
		case <-slow:
		case i := <-ended:
			running--
			switch {
			case errs[i] != nil:
				errs[i] = &dialError{url: urls[i], err: errs[i]}
			case winner != nil:
				conns[i].Close()
			default:
				cancel()
				c.mu.Lock()
				winner = conns[i]
				c.url = urls[i]
				c.mu.Unlock()
			}
		}
	}
	if winner != nil {
		return winner, nil
	}
	return nil, errors.Join(errs...)
}

func (c *Client) dialURL(ctx context.Context, base string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	outer := c.config.outer()
	defer outer.CloseIdleConnections() // after a refusal
	socket, response, err := websocket.Dial(ctx, base+"/link", &websocket.DialOptions{HTTPClient: outer})
	if err != nil {
		return nil, c.config.explain(base, response, err)
	}
	raw := newConn(socket)
	if !c.track(raw) {
		raw.Close()
		return nil, net.ErrClosed
	}
	secured := tls.Client(raw, c.tls())
	if err := secured.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, err
	}
	return secured, nil
}

// track registers a connection until it is closed. It reports false if the client is closed.
func (c *Client) track(open *conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.conns[open] = true
	open.onClose = func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.conns, open)
	}
	return true
}

func (c *Client) tls() *tls.Config {
	config := &tls.Config{
		MinVersion: tls.VersionTLS13, ServerName: Host, NextProtos: []string{"h2"},
		InsecureSkipVerify: true, // VerifyConnection replaces the default verification
		VerifyConnection: func(state tls.ConnectionState) error {
			if !c.config.Key.Equal(crypto.PublicKey(state.PeerCertificates[0].PublicKey)) {
				return ErrUnknownKey
			}
			return nil
		},
	}
	if c.config.Certificate != nil {
		config.Certificates = []tls.Certificate{*c.config.Certificate}
	}
	return config
}

// Do sends in as JSON, unless it is nil, and decodes the response into out, unless that is nil. Without a deadline in
// ctx, it fails after [Timeout], and a little more for each further URL.
func (c *Client) Do(ctx context.Context, method, path string, in, out any) error {
	if _, limited := ctx.Deadline(); !limited {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, Timeout+stagger*time.Duration(len(c.config.URLs)-1))
		defer cancel()
	}
	var body io.Reader
	if in != nil {
		text, err := json.Marshal(in)
		if err != nil {
			return fmt.Errorf("cannot encode request: %w", err)
		}
		body = bytes.NewReader(text)
	}
	response, err := c.Stream(ctx, method, path, body)
	if err != nil {
		return err
	}
	defer response.Close()
	if out == nil {
		return nil
	}
	if err := decode(response, out); err != nil {
		return fmt.Errorf("cannot read the hub's response to %s %s: %w", method, path, err)
	}
	return nil
}

// decode reads a body that is one JSON value. The limit applies after decompression.
func decode(body io.Reader, out any) error {
	text, err := io.ReadAll(io.LimitReader(body, maxResponse+1))
	if err != nil {
		return err
	}
	if len(text) > maxResponse {
		return fmt.Errorf("it is larger than the limit of %d MiB; select fewer sites with --select", maxResponse>>20)
	}
	return json.Unmarshal(text, out)
}

// Stream sends a request and returns the body of a successful response. A refusal has the type [api.Problem].
func (c *Client) Stream(ctx context.Context, method, path string, body io.Reader) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+Host+path, body)
	if err != nil {
		return nil, fmt.Errorf("cannot create request: %w", err)
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return nil, fmt.Errorf("cannot reach the hub: %w", err)
	}
	if response.StatusCode < http.StatusMultipleChoices {
		return response.Body, nil
	}
	defer response.Body.Close()
	problem := &api.Problem{}
	if json.NewDecoder(io.LimitReader(response.Body, 64<<10)).Decode(problem) != nil || problem.Detail == "" {
		problem = &api.Problem{Status: response.StatusCode, Detail: "cannot use the hub's response: " + response.Status}
	}
	api.AddCodes(problem)
	return nil, problem
}
