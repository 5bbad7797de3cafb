package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"roost/appliance/component"
)

// apiClient is a minimal Kubernetes API client. client-go would add 30 MB to every roostd.
type apiClient struct {
	base string
	http *http.Client
}

// errNotFound means that an object does not exist.
var errNotFound = errors.New("not found")

// statusError is an error response of an API server. With the status 404 it is [errNotFound].
type statusError struct {
	Method, Path string // request that has failed
	Status       int    // HTTP status code
	Message      string // the server's explanation, in one line
}

func (e *statusError) Error() string {
	if e.Status == http.StatusNotFound {
		return fmt.Sprintf("cannot find %s in Kubernetes: %v", e.Path, errNotFound)
	}
	return fmt.Sprintf("cannot %s %s in Kubernetes: %d %s", e.Method, e.Path, e.Status, e.Message)
}

// Is reports whether the response means [errNotFound].
func (e *statusError) Is(target error) bool {
	return target == errNotFound && e.Status == http.StatusNotFound
}

// hasStatus reports whether an error is a response with an HTTP status code.
func hasStatus(err error, status int) bool {
	response, ok := errors.AsType[*statusError](err)
	return ok && response.Status == status
}

// unavailableError is the error of a request that no API server has handled.
type unavailableError struct{ error }

// isUnavailable reports whether no API server has handled a request, so that it may succeed after a failover.
func isUnavailable(err error) bool { return errors.As(err, new(unavailableError)) }

// Unwrap returns the cause.
func (e unavailableError) Unwrap() error { return e.error }

// newClient returns a client of the API at a URL.
func newClient(server string, transport http.RoundTripper) *apiClient {
	return &apiClient{base: server, http: &http.Client{Transport: transport}}
}

// newTransport returns a transport with a CA, a client certificate and its key, all in PEM.
func newTransport(
	authority, cert, key []byte, dial func(ctx context.Context, network, address string) (net.Conn, error),
) (*http.Transport, error) {
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, fmt.Errorf("cannot reach Kubernetes: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(authority) {
		return nil, errors.New("cannot reach Kubernetes: its CA certificate is missing")
	}
	return &http.Transport{
		TLSClientConfig: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots,
			Certificates: []tls.Certificate{pair}},
		DialContext: dial, ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute,
		TLSHandshakeTimeout: 10 * time.Second,
	}, nil
}

// connectAs connects the site's control plane to the API, through this host's proxy.
func connectAs(user string, have component.Secrets, now time.Time) (*apiClient, error) {
	cert, err := issueToSelf(have, clusterCA, subject{name: user}, now)
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(have[clusterCA+".crt"])
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, Certificates: []tls.Certificate{cert}}
	return newClient(loopbackURL(proxyPort), &http.Transport{TLSClientConfig: config}), nil
}

// api connects to the API through the local proxy, with one of the host's certificates.
func (b *reconciler) api(cert string) (*apiClient, error) {
	return b.connect(loopbackURL(proxyPort), cert)
}

func (b *reconciler) connect(server, cert string) (*apiClient, error) {
	transport, err := b.transport(cert)
	if err != nil {
		return nil, err
	}
	return newClient(server, transport), nil
}

func (b *reconciler) transport(cert string) (*http.Transport, error) {
	return newTransport(b.read(clusterCA+".crt"), b.read(cert+".crt"), b.read(cert+".key"), b.Dial)
}

// sharedClient lets consecutive steps use one connection, because a TLS handshake costs more than their requests.
type sharedClient struct {
	*apiClient
	certificates string
}

// sharedIdleTimeout is short, so that the proxy selects a healthy API server for each pass through the steps.
const sharedIdleTimeout = time.Second

// withClient calls f with a client that has a certificate of this host. After an error, the next call reconnects.
func (b *reconciler) withClient(cert string, f func(*apiClient) error) error {
	certificates := string(b.read(clusterCA+".crt")) + string(b.read(cert+".crt"))
	value, _ := b.clients.Load(cert)
	c, ok := value.(*sharedClient)
	if !ok || c.certificates != certificates {
		transport, err := b.transport(cert)
		if err != nil {
			return err
		}
		transport.IdleConnTimeout = sharedIdleTimeout
		c = &sharedClient{newClient(loopbackURL(proxyPort), transport), certificates}
		b.clients.Store(cert, c)
	}
	err := f(c.apiClient)
	if err != nil {
		b.clients.CompareAndDelete(cert, c)
		c.close()
	}
	return err
}

// close closes the idle connections.
func (r *apiClient) close() { r.http.CloseIdleConnections() }

// do sends one request and decodes the response into out, unless that is nil.
func (r *apiClient) do(ctx context.Context, method, path, kind string, body []byte, out any) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	response, err := r.send(ctx, method, path, kind, body)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if out == nil {
		_, err = io.Copy(io.Discard, response.Body)
	} else {
		err = json.NewDecoder(response.Body).Decode(out)
	}
	if err != nil {
		return unavailableError{fmt.Errorf("cannot read the response of Kubernetes to %s %s: %w", method, path, err)}
	}
	return nil
}

func (r *apiClient) send(ctx context.Context, method, path, kind string, body []byte) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, r.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("cannot query Kubernetes: %w", err)
	}
	if kind != "" {
		request.Header.Set("Content-Type", kind)
	}
	response, err := r.http.Do(request)
	if err != nil {
		return nil, unavailableError{fmt.Errorf("cannot query Kubernetes: %w", err)}
	}
	if response.StatusCode < 300 {
		return response, nil
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(io.LimitReader(response.Body, 4096))
	status := struct{ Message string }{}
	if json.Unmarshal(text, &status) != nil || status.Message == "" {
		status.Message = summarize(string(text))
	}
	err = &statusError{Method: method, Path: path, Status: response.StatusCode, Message: status.Message}
	if response.StatusCode == http.StatusTooManyRequests || response.StatusCode >= http.StatusInternalServerError {
		return nil, unavailableError{err}
	}
	return nil, err
}

// summarize shortens a plain-text response to one line. From a list of checks, such as that of /readyz, it keeps the
// failed ones.
func summarize(text string) string {
	var failing, all []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if check, ok := strings.CutPrefix(line, "[-]"); ok {
			failing = append(failing, check)
		}
		all = append(all, line)
	}
	if len(failing) > 0 {
		all = failing
	}
	return strings.Join(all, "; ")
}

// ready returns nil if the API server is ready.
func (r *apiClient) ready(ctx context.Context) error {
	return r.do(ctx, http.MethodGet, "/readyz", "", nil, nil)
}

// get decodes an object or a list into out, unless that is nil.
func (r *apiClient) get(ctx context.Context, path string, out any) error {
	return r.do(ctx, http.MethodGet, path, "", nil, out)
}

// apply creates or updates an object with server-side apply, which preserves the fields of other managers.
func (r *apiClient) apply(ctx context.Context, o object) error { return r.patch(ctx, o, "") }

// applyStatus is like apply, for the status subresource.
func (r *apiClient) applyStatus(ctx context.Context, o object) error {
	return r.patch(ctx, o, "/status")
}

func (r *apiClient) patch(ctx context.Context, o object, subresource string) error {
	path, err := pathOf(o)
	if err != nil {
		return err
	}
	body, err := json.Marshal(o)
	if err != nil {
		return fmt.Errorf("cannot apply %s: %w", path, err)
	}
	return r.do(ctx, http.MethodPatch, path+subresource+"?fieldManager=roost&force=true",
		"application/apply-patch+yaml", body, nil)
}

// pathOf returns the API path of an object.
func pathOf(o object) (string, error) {
	version, _ := o["apiVersion"].(string)
	kind, _ := o["kind"].(string)
	meta, _ := o["metadata"].(object)
	name, _ := meta["name"].(string)
	namespace, _ := meta["namespace"].(string)
	if version == "" || kind == "" || name == "" {
		return "", fmt.Errorf("cannot apply object %v: it has no apiVersion, kind or name", meta)
	}
	base := "/apis/" + version
	if !strings.Contains(version, "/") {
		base = "/api/" + version
	}
	if namespace != "" {
		base += "/namespaces/" + url.PathEscape(namespace)
	}
	return base + "/" + plural(kind) + "/" + url.PathEscape(name), nil
}

// plural returns the resource name of a kind. It handles only the kinds in our manifests.
func plural(kind string) string {
	lower := strings.ToLower(kind)
	if strings.HasSuffix(lower, "ss") {
		return lower + "es"
	}
	return lower + "s"
}
