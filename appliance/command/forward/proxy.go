package forward

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"roost/appliance/tunnel"
)

// Limits of a request to the proxy.
const (
	maxRequest     = 16 << 10 // bytes
	requestTimeout = time.Minute
)

// refusedRequest is a failure that the proxy has reported to its client.
type refusedRequest struct{ error }

func (r refusedRequest) Unwrap() error { return r.error }

// Proxy returns a handler that serves the method CONNECT of HTTP (RFC 9110) for the ports of OpenStack. Its catalog
// names the site's address, which a plain port could not serve. keystone is the address and port of one of its APIs.
func Proxy(site Site, keystone string) Handler {
	cloud, _, _ := net.SplitHostPort(keystone) // without one, no request matches
	return func(ctx context.Context, local tunnel.Conn) error {
		request, rest, err := readRequest(ctx, local)
		if err != nil {
			return nil // no client of a proxy, or one that has given up
		}
		target, err := proxyTarget(request, cloud)
		if err != nil {
			return refuse(local, http.StatusForbidden, err)
		}
		stream, err := site.Open(ctx, target)
		if err != nil {
			return refuse(local, http.StatusBadGateway, err)
		}
		io.WriteString(local, "HTTP/1.1 200 OK\r\n\r\n") // a failure also ends the tunnel
		tunnel.Join(ctx, stream, bufferedConn{local, rest})
		return nil
	}
}

// readRequest returns the first request of a connection, and the reader of what follows it.
func readRequest(ctx context.Context, local tunnel.Conn) (*http.Request, io.Reader, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { local.Close() })()
	head := bufio.NewReader(io.LimitReader(local, maxRequest))
	request, err := http.ReadRequest(head)
	return request, io.MultiReader(io.LimitReader(head, int64(head.Buffered())), local), err
}

// proxyTarget returns the target that a request selects.
func proxyTarget(request *http.Request, cloud string) (t tunnel.Target, err error) {
	if request.Method != http.MethodConnect {
		return t, errors.New("cannot serve a plain HTTP request: this port is a proxy; set https_proxy to it")
	}
	if request.URL.Hostname() != cloud {
		return t, fmt.Errorf("cannot connect to %.100q: this proxy reaches only OpenStack at %s; list other servers "+
			"in no_proxy", request.URL.Host, cloud)
	}
	t.Kind = tunnel.OpenStack
	t.Port, err = tunnel.ParsePort(request.URL.Port())
	if err != nil {
		return t, fmt.Errorf("cannot connect to OpenStack: %w", err)
	}
	return t, nil
}

func refuse(local io.Writer, status int, err error) error {
	fmt.Fprintf(local, "HTTP/1.1 %d %s\r\nContent-Type: text/plain; charset=utf-8\r\n"+ // the client may be gone
		"X-Content-Type-Options: nosniff\r\nConnection: close\r\n\r\n%v\n", status, http.StatusText(status), err)
	return refusedRequest{err}
}

// bufferedConn is a connection from which some data was read ahead.
type bufferedConn struct {
	tunnel.Conn
	rest io.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.rest.Read(p) }
