// Package client is the Go client of the control plane's API, used by the roost command, by hosts toward their
// controller, and by machines that enrol.
//
// It promises that a server is believed only under the site's own root certificate (never the machine's trust store),
// that errors come back as [api.Problem], and that a watch resumes where it broke off.
//
// One controller is enough to begin with. Every answer lists the others, and the client turns to one of them when its
// own cannot be reached. It sends a request again only when no controller can have processed it, when it only reads, or
// when it tells the state of a host: of all others the caller knows whether a second try is wanted.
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
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/images"
)

// ServerName is the DNS name in every API server certificate of every site. The root certificate tells sites apart;
// addresses may then change without new certificates.
const ServerName = "controller.roost.internal"

const maxAnswer = 16 << 20 // bytes of one answer

// Config says which server to talk to and how to know it. Exactly one of Root and Pin is needed.
type Config struct {
	URL  string   // base URL of the controller to begin with: https://10.77.0.2:7443
	URLs []string // of all controllers, as the site said last; may be empty
	// stores the list of controllers when the site says another one; nil: it is forgotten with the process
	Keep func(urls []string) error
	// Sibling is a client of the same site, with which this one shares the list of controllers but no connections. A
	// client that gets few responses would otherwise miss controllers that were added. It replaces URLs and Keep.
	Sibling *Client

	Root []byte // site root CA certificate, PEM
	// SHA-256 of the site root CA certificate, DER; for machines that have not enrolled
	Pin images.Digest
	// authorities that are no longer believed; nil: none is known
	Retired *Retired
	// own certificate, asked for at each handshake; nil: none
	Certificate func() (*tls.Certificate, error)
	Dial        func(ctx context.Context, network, address string) (net.Conn, error) // nil: a plain dialer
	// Silence is how long a connection to one of several controllers may be silent before it is probed; 2 s when zero.
	// Every probe wakes the controller, so clients of which there are hundreds wait longer. A connection to the
	// only controller gets at least 15 s.
	Silence time.Duration
}

// Client talks to a site. It is safe for concurrent use.
type Client struct {
	controllers *controllers
	http        *http.Client
	plain       *way // in HTTP/1.1
	routine     routine
	tls         *tls.Config
	agent       string // User-Agent
	advice      string // what a person does when the controller cannot be reached; empty where none reads it
	onStale     func() // may be nil

	searched atomic.Pointer[time.Time] // when no controller with quorum was found last
}

// New checks the configuration and makes a client. It does not connect.
func New(config Config) (*Client, error) {
	first := place(config.URL)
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
	known := &controllers{
		connect: config.Dial, keep: config.Keep, first: first, present: first, listed: config.URLs, kept: config.URLs,
	}
	if known.connect == nil {
		known.connect = (&net.Dialer{Timeout: connectLimit, KeepAlive: 15 * time.Second}).DialContext
	}
	if len(known.kept) == 0 {
		known.kept = []string{config.URL} // a list of this one alone need not be stored
	}
	if config.Sibling != nil {
		known = config.Sibling.controllers
	}
	return &Client{
		controllers: known,
		tls:         conf,
		agent:       ThisProgram().UserAgent(),
		http: &http.Client{
			Transport: newWay(known, config.Retired, conf, cmp.Or(config.Silence, 2*time.Second)),
		},
		plain: newPlainWay(known, config.Retired, conf),
	}, nil
}

// tls returns how to know the site's controllers, and what to show them.
func (config Config) tls() (*tls.Config, error) {
	// VerifyConnection verifies
	conf := &tls.Config{MinVersion: tls.VersionTLS13, ServerName: ServerName, InsecureSkipVerify: true}
	switch {
	case len(config.Root) > 0:
		roots, err := parseCertificates(config.Root)
		if err != nil {
			return nil, fmt.Errorf("cannot use site root certificate: %w", err)
		}
		conf.VerifyConnection = func(state tls.ConnectionState) error {
			if err := config.Retired.refuse(state.PeerCertificates); err != nil {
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

// verifyPin accepts a chain that ends in the root certificate with the given fingerprint, which the server sends along.
func verifyPin(pin images.Digest) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		for _, cert := range state.PeerCertificates[1:] {
			if images.DigestOf(cert.Raw) == pin {
				return verify(state.PeerCertificates, []*x509.Certificate{cert})
			}
		}
		return fmt.Errorf("cannot trust %s: it does not show the site root certificate %s", ServerName, pin)
	}
}

// verify accepts a controller's chain under the roots, whatever its dates: a site that was off for years, or whose
// controller has no battery for its clock, is still that site, and may have nobody but its people and hosts to set it
// right.
func verify(chain, roots []*x509.Certificate) error {
	return certificate.Verify(chain, roots, x509.ExtKeyUsageServerAuth, ServerName)
}

// parseCertificates reads PEM certificates, at least one; other blocks are passed over.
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

// URL returns the base URL of the controller that answered last.
func (c *Client) URL() string { return "https://" + c.controllers.places()[0] }

// Active finds the active controller, which alone takes changes, and returns its URL. What is sent as a stream, such as
// a release, begins with it, for it cannot be sent twice.
func (c *Client) Active(ctx context.Context) (url string, err error) {
	var status api.SiteStatus
	if _, err = c.call(ctx, http.MethodGet, "/v1/site/status", nil, &status); status.Stale {
		return c.URL(), errNoQuorum
	}
	var p *api.Problem
	if errors.As(err, &p) && p.Kind != api.Misdirected {
		err = nil // only the active one judges who may ask; a release before has no such route, and one controller
	}
	return c.URL(), err
}

// Transport returns the authenticated transport for the registry beside the API. Requests for any of the site's
// controllers go to the one that answered last.
func (c *Client) Transport() http.RoundTripper { return c.plain }

// Close drops idle connections, and leaves the others to the requests that they carry. Later requests connect anew.
func (c *Client) Close() {
	c.http.CloseIdleConnections()
	c.plain.CloseIdleConnections()
}

// call sends in (unless nil) and decodes the answer into out (unless nil).
func (c *Client) call(ctx context.Context, method, path string, in, out any) (status int, err error) {
	return c.callOver(ctx, c.http, method, path, in, out)
}

func (c *Client) callOver(ctx context.Context, over *http.Client, method, path string, in, out any) (int, error) {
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
		return 0, fmt.Errorf("cannot make request: %w", err)
	}
	if in != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := c.doOver(over, request)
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
	if err := json.NewDecoder(io.LimitReader(response.Body, maxAnswer)).Decode(out); err != nil {
		return response.StatusCode, fmt.Errorf("cannot read answer to %s %s: %w", method, path, err)
	}
	return response.StatusCode, nil
}

// do sends a request and returns the answer, whose body the caller closes.
func (c *Client) do(request *http.Request) (*http.Response, error) { return c.doOver(c.http, request) }

func (c *Client) doOver(over *http.Client, request *http.Request) (*http.Response, error) {
	if !repeatable(request) && len(c.controllers.places()) > 1 {
		if _, err := c.Active(request.Context()); err != nil {
			return nil, err
		}
	}
	request.Header.Set("User-Agent", c.agent)
	response, err := over.Do(request)
	if err == nil && isStale(response) && request.Method == http.MethodGet {
		response, err = c.preferQuorum(over, request, response)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot reach controller: %w%s", err, c.advice)
	}
	c.noteStale(response)
	return response, nil
}

// problem turns an error answer into an [api.Problem], also when something that is not our server gave it.
func problem(response *http.Response) error {
	p := &api.Problem{}
	b, _ := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	if json.Unmarshal(b, p) != nil || p.Detail == "" {
		return &api.Problem{Status: response.StatusCode, Detail: "cannot use controller's answer: " + response.Status}
	}
	return p
}

// list walks all pages of a collection.
func list[T any](ctx context.Context, c *Client, path string) (items []T, revision int64, err error) {
	after := ""
	for {
		query := path
		if after != "" {
			query += separator(path) + "after=" + url.QueryEscape(after)
		}
		var page api.List[T]
		if _, err := c.call(ctx, http.MethodGet, query, nil, &page); err != nil {
			return nil, 0, err
		}
		if revision == 0 {
			revision = page.Revision
		}
		items = append(items, page.Items...)
		if page.Next == "" {
			return items, revision, nil
		}
		after = page.Next
	}
}

func separator(path string) string {
	if strings.Contains(path, "?") {
		return "&"
	}
	return "?"
}

func wait(d time.Duration) string { return strconv.Itoa(int(d.Seconds())) }
