// Package client is the Go client of the control plane's API. The roost command, hosts and enrolling machines use it.
//
// Promises: a server is trusted only under the site's root certificate, never under the machine's trust store; errors
// of the API are returned as [api.Problem]; a watch resumes where it was interrupted.
//
// One controller's URL is enough to start. Every response lists the others, and the client fails over to them. It
// retries a request only if no controller can have processed it, if it is a read, or if it reports a host's status.
// For any other request, the caller decides whether to retry.
//
// A program on a host needs none of this to raise an alarm: see [Local].
package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/images"
)

// ServerName is the DNS name in every API server certificate of every site. The root certificate distinguishes sites,
// so addresses can change without new certificates.
const ServerName = "controller.roost.internal"

const maxResponse = 16 << 20 // bytes, after decompression

// Config specifies the server and how to authenticate it. Exactly one of Root and Pin is required.
type Config struct {
	URL  string   // base URL of the first controller to try, such as https://10.77.0.2:7443
	URLs []string // last known URLs of all controllers; may be empty
	// Spare is a URL that is tried after all others, although the site does not list it; may be empty.
	Spare string
	// Keep persists the list of controllers when it changes; nil: it is not persisted.
	Keep func(urls []string) error
	// Sibling is a client of the same site, with which this one shares the list of controllers but no connections. A
	// client that gets few responses would otherwise miss controllers that were added. It replaces URLs and Keep.
	Sibling *Client

	Root []byte // site root CA certificate, PEM
	// Pin is the SHA-256 of the site's root CA certificate in DER, for machines that are not enrolled.
	Pin images.Digest
	// Retired lists the CAs that are no longer trusted; nil: none.
	Retired *Retired
	// Certificate returns the client certificate for each handshake; nil: none.
	Certificate func() (*tls.Certificate, error)
	Dial        func(ctx context.Context, network, address string) (net.Conn, error) // nil: a plain dialer
	// Tunnel means that Dial reaches the active controller whatever the address, so the site's other URLs are not used.
	Tunnel bool
	// PingAfter is how long a connection to one of several controllers may be idle before it is probed; the default is
	// 2 s. Every probe wakes the controller, so clients that exist by the hundred wait longer. A connection to the
	// only controller gets at least 15 s. If it is negative, there are no probes, and each request needs a deadline.
	PingAfter time.Duration
}

// Client talks to a site. It is safe for concurrent use.
type Client struct {
	controllers *controllers
	http        *http.Client
	plain       *transport // HTTP/1.1
	heartbeat   heartbeat
	tls         *tls.Config
	agent       string // User-Agent
	hint        string // appended to connection errors for users; empty in daemons
	onStale     func() // may be nil

	searched atomic.Pointer[time.Time] // last failed search for a controller with quorum
}

// New validates the configuration and returns a client. It does not connect.
func New(config Config) (*Client, error) {
	first := endpoint(config.URL)
	if first == "" {
		return nil, fmt.Errorf("cannot use controller URL %q: want https://ADDRESS:PORT", config.URL)
	}
	if config.Retired == nil {
		config.Retired = &Retired{}
	}
	conf, err := config.tls()
	if err != nil {
		return nil, err
	}
	controllers := &controllers{
		connect: config.Dial, persist: config.Keep, first: first, current: first,
		listed: config.URLs, persisted: config.URLs, spare: endpoint(config.Spare), tunnel: config.Tunnel,
	}
	if controllers.connect == nil {
		controllers.connect = (&net.Dialer{Timeout: connectTimeout, KeepAlive: 15 * time.Second}).DialContext
	}
	if len(controllers.persisted) == 0 {
		controllers.persisted = []string{config.URL} // a list of only this URL need not be persisted
	}
	if config.Sibling != nil {
		controllers = config.Sibling.controllers
	}
	return &Client{
		controllers: controllers,
		tls:         conf,
		agent:       ThisProgram().UserAgent(),
		http: &http.Client{
			Transport: newHTTP2Transport(controllers, config.Retired, conf, cmp.Or(config.PingAfter, 2*time.Second)),
		},
		plain: newHTTP1Transport(controllers, config.Retired, conf),
	}, nil
}

// tls returns the TLS configuration that authenticates the controllers and the client.
func (config Config) tls() (*tls.Config, error) {
	// VerifyConnection replaces the default verification.
	conf := &tls.Config{MinVersion: tls.VersionTLS13, ServerName: ServerName, InsecureSkipVerify: true}
	switch {
	case len(config.Root) > 0:
		roots, err := parseCertificates(config.Root)
		if err != nil {
			return nil, fmt.Errorf("cannot use site root certificate: %w", err)
		}
		conf.VerifyConnection = func(state tls.ConnectionState) error {
			if err := config.Retired.check(state.PeerCertificates); err != nil {
				return err
			}
			return verify(state.PeerCertificates, roots)
		}
	case config.Pin != "":
		conf.VerifyConnection = verifyPin(config.Pin)
	default:
		return nil, errors.New("cannot trust any controller: neither a root certificate nor its fingerprint is known")
	}
	if config.Certificate != nil {
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return config.Certificate()
		}
	}
	return conf, nil
}

// verifyPin accepts a chain that ends in the root certificate with the given fingerprint. The server includes the root
// in its chain.
func verifyPin(pin images.Digest) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		for _, cert := range state.PeerCertificates[1:] {
			if images.DigestOf(cert.Raw) == pin {
				return verify(state.PeerCertificates, []*x509.Certificate{cert})
			}
		}
		return fmt.Errorf("cannot trust %s: it does not present the site root certificate %s", ServerName, pin)
	}
}

// verify checks a controller's chain against the roots and ignores validity dates. A site that was off for years, or
// whose controller has no clock battery, must stay reachable for the operators and hosts that can correct it.
func verify(chain, roots []*x509.Certificate) error {
	if len(chain) == 1 && chain[0].Subject.CommonName == "waiting machine" { // frozen: see package setup
		return errors.New("the machine waits for its recovery key, or for an installation; see roost host recover")
	}
	return certificate.Verify(chain, roots, x509.ExtKeyUsageServerAuth, ServerName)
}

// parseCertificates parses one or more PEM certificates, and skips other blocks.
func parseCertificates(text []byte) (out []*x509.Certificate, err error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, err
		}
		out = append(out, cert)
	}
	if len(out) == 0 {
		return nil, errors.New("no PEM certificate in it")
	}
	return out, nil
}

// URL returns the base URL of the controller that responded last.
func (c *Client) URL() string { return "https://" + c.controllers.endpoints()[0] }

// Active finds the active controller, which alone accepts changes, and returns its URL. A streamed upload, such as a
// release, calls it first because a stream cannot be retried.
func (c *Client) Active(ctx context.Context) (url string, err error) {
	var status api.SiteStatus
	if _, err = c.call(ctx, http.MethodGet, "/v1/site/status", nil, &status); status.Stale {
		return c.URL(), errNoQuorum
	}
	var p *api.Problem
	if errors.As(err, &p) && p.Kind != api.Misdirected {
		err = nil // only the active controller authorizes
	}
	return c.URL(), err
}

// Transport returns the authenticated transport for the site's registry. Requests for any of the site's controllers go
// to the one that responded last.
func (c *Client) Transport() http.RoundTripper { return c.plain }

// MultiplexedTransport is [Client.Transport] over HTTP/2, which needs only one connection.
func (c *Client) MultiplexedTransport() http.RoundTripper { return c.http.Transport }

// Close closes idle connections and lets running requests finish. Later requests open new connections.
func (c *Client) Close() {
	c.http.CloseIdleConnections()
	c.plain.CloseIdleConnections()
}

// call sends in (unless nil) and decodes the response into out (unless nil).
func (c *Client) call(ctx context.Context, method, path string, in, out any) (status int, err error) {
	return c.callWith(ctx, c.http, method, path, in, out)
}

// callFor sends in (unless nil) and returns the response as a T.
func callFor[T any](ctx context.Context, c *Client, method, path string, in any) (*T, error) {
	out := new(T)
	_, err := c.call(ctx, method, path, in, out)
	return out, err
}

func (c *Client) callWith(ctx context.Context, httpClient *http.Client, method, path string, in, out any) (int, error) {
	var body io.Reader
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return 0, fmt.Errorf("cannot encode request: %w", err)
		}
		body = bytes.NewReader(b)
	}
	request, err := http.NewRequestWithContext(ctx, method, c.URL()+path, body)
	if err != nil {
		return 0, fmt.Errorf("cannot create request: %w", err)
	}
	if in != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := c.doWith(httpClient, request)
	if err != nil {
		return 0, err
	}
	defer response.Body.Close()
	if response.StatusCode >= 300 {
		return response.StatusCode, problem(response)
	}
	if out == nil || response.StatusCode == http.StatusNoContent || response.StatusCode == http.StatusAccepted {
		return response.StatusCode, nil
	}
	if err := decode(response.Body, out); err != nil {
		return response.StatusCode, fmt.Errorf("cannot read response to %s %s: %w", method, path, err)
	}
	api.AddCodes(out)
	return response.StatusCode, nil
}

// decode reads a body that is one JSON value.
func decode(body io.Reader, out any) error {
	text, err := io.ReadAll(io.LimitReader(body, maxResponse+1))
	if err != nil {
		return err
	}
	if len(text) > maxResponse {
		return fmt.Errorf("it is larger than the limit of %d MiB; request less at once", maxResponse>>20)
	}
	return json.Unmarshal(text, out)
}

// do sends a request and returns the response, whose body the caller closes.
func (c *Client) do(request *http.Request) (*http.Response, error) { return c.doWith(c.http, request) }

func (c *Client) doWith(httpClient *http.Client, request *http.Request) (*http.Response, error) {
	if !repeatable(request) && len(c.controllers.endpoints()) > 1 {
		if _, err := c.Active(request.Context()); err != nil {
			return nil, err
		}
	}
	request.Header.Set("User-Agent", c.agent)
	if request.Method != http.MethodGet && strings.Contains(request.URL.Path, "/config") {
		request.Header.Set(api.SettingsHeader, "all")
	}
	response, err := httpClient.Do(request)
	if err == nil && isStale(response) && request.Method == http.MethodGet {
		response, err = c.preferQuorum(httpClient, request, response)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot reach controller: %w%s", err, c.hint)
	}
	c.noteStale(response)
	return response, nil
}

// problem converts an error response to an [api.Problem], even if it did not come from a controller.
func problem(response *http.Response) error {
	p := &api.Problem{}
	b, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	if json.Unmarshal(b, p) != nil || p.Detail == "" {
		return &api.Problem{Status: response.StatusCode, Detail: "cannot use controller's response: " + response.Status}
	}
	api.AddCodes(p)
	if p.Hint == "" && (p.Code == api.CodeNoRoute || p.Code == api.CodeUnknownField) {
		p.Hint = "the active controller may run an earlier release of Roost than this program; update the site first"
	}
	return p
}

func separator(path string) string {
	if strings.Contains(path, "?") {
		return "&"
	}
	return "?"
}

func wait(d time.Duration) string { return strconv.Itoa(int(d.Seconds())) }
