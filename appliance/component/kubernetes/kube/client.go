package kube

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
	"time"
)

// Client is a minimal Kubernetes API client.
type Client struct {
	base string
	http *http.Client
}

// NewClient returns a client of the API at a URL.
func NewClient(server string, transport http.RoundTripper) *Client {
	return &Client{base: server, http: &http.Client{Transport: transport}}
}

// NewTransport returns a transport with a CA, a client certificate and its key, all in PEM.
func NewTransport(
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

// Close closes the idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Do sends one request and decodes the response into out, unless that is nil.
func (c *Client) Do(ctx context.Context, method, path, kind string, body []byte, out any) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	response, err := c.send(ctx, method, path, kind, body)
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

func (c *Client) send(ctx context.Context, method, path, kind string, body []byte) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("cannot query Kubernetes: %w", err)
	}
	if kind != "" {
		request.Header.Set("Content-Type", kind)
	}
	response, err := c.http.Do(request)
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
	err = &StatusError{Method: method, Path: path, Status: response.StatusCode, Message: status.Message}
	if response.StatusCode == http.StatusTooManyRequests || response.StatusCode >= http.StatusInternalServerError {
		return nil, unavailableError{err}
	}
	return nil, err
}

// Ready returns nil if the API server is ready.
func (c *Client) Ready(ctx context.Context) error {
	return c.Do(ctx, http.MethodGet, "/readyz", "", nil, nil)
}

// Get decodes an object or a list into out, unless that is nil.
func (c *Client) Get(ctx context.Context, path string, out any) error {
	return c.Do(ctx, http.MethodGet, path, "", nil, out)
}

// Apply creates or updates an object with server-side apply, which preserves the fields of other managers.
func (c *Client) Apply(ctx context.Context, o Object) error { return c.patch(ctx, o, "") }

// ApplyStatus is like apply, for the status subresource.
func (c *Client) ApplyStatus(ctx context.Context, o Object) error {
	return c.patch(ctx, o, "/status")
}

func (c *Client) patch(ctx context.Context, o Object, subresource string) error {
	path, err := PathOf(o)
	if err != nil {
		return err
	}
	body, err := json.Marshal(o)
	if err != nil {
		return fmt.Errorf("cannot apply %s: %w", path, err)
	}
	return c.Do(ctx, http.MethodPatch, path+subresource+"?fieldManager=roost&force=true",
		"application/apply-patch+yaml", body, nil)
}

// MergePatch changes an object with a JSON merge patch.
func (c *Client) MergePatch(ctx context.Context, path string, change Object) error {
	body, err := json.Marshal(change)
	if err != nil {
		return err
	}
	return c.Do(ctx, http.MethodPatch, path, "application/merge-patch+json", body, nil)
}
