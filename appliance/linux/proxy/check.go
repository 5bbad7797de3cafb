package proxy

import (
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Check returns nil if the target at HOST:PORT can serve connections.
type Check func(ctx context.Context, target string) error

// Listens checks that a target accepts TCP connections. It delays the last segment of the handshake and sends a reset
// instead, so that the program never sees the connection, and logs no error for it.
func Listens(ctx context.Context, target string) error {
	dialer := net.Dialer{KeepAlive: -1, Control: func(_, _ string, c syscall.RawConn) error {
		return setOption(c, unix.IPPROTO_TCP, unix.TCP_QUICKACK, 0)
	}}
	c, err := dialer.DialContext(ctx, "tcp", target)
	if err == nil {
		reset(c.(*net.TCPConn))
	}
	return err
}

// Responds returns a check that expects status 200 for a path, and a body that contains a text. It uses HTTPS unless
// settings is nil.
func Responds(settings *tls.Config, path, text string) Check {
	// HTTP/1.1 closes its connection after a timeout, so the next check does not use one to a dead host.
	transport := &http.Transport{
		TLSClientConfig: settings, IdleConnTimeout: 10 * time.Second, TLSHandshakeTimeout: dialTimeout,
		DialContext: (&net.Dialer{Timeout: dialTimeout}).DialContext,
	}
	scheme := "https://"
	if settings == nil {
		scheme = "http://"
	}
	return func(ctx context.Context, target string) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+target+path, nil)
		if err != nil {
			return err
		}
		response, err := transport.RoundTrip(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(io.LimitReader(response.Body, 64<<10))
		switch {
		case err != nil:
			return err
		case response.StatusCode != http.StatusOK:
			return fmt.Errorf("%s returns %s", path, response.Status)
		case !bytes.Contains(body, []byte(text)):
			return fmt.Errorf("%s does not contain %s", path, text)
		}
		return nil
	}
}
