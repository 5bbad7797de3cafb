package tlsproxy

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"roost/appliance/component/openstack/deployment"
)

// Route maps a public port to a local service: a Unix socket, or a loopback port for services that cannot use one.
type Route struct {
	Port   int    `json:"port"`
	Socket string `json:"socket,omitempty"`
	Local  int    `json:"local,omitempty"`
}

func (r Route) dial(ctx context.Context) (net.Conn, error) {
	var dialer net.Dialer
	if r.Local != 0 {
		return dialer.DialContext(ctx, "tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(r.Local)))
	}
	return dialer.DialContext(ctx, "unix", r.Socket)
}

// Front is a reverse proxy that terminates TLS for the services of this host. It sets the X-Forwarded headers and
// discards those that clients send.
type Front struct {
	Routes      []Route
	Certificate tls.Certificate
	Ready       func() error // called once all ports listen; may be nil
	Log         *slog.Logger
	ReadOnly    string // file that exists while the APIs must refuse changes
}

// OpenFront reads the routes from path, and the certificate from the systemd credentials directory.
func OpenFront(path string, log *slog.Logger) (*Front, error) {
	b, err := os.ReadFile(path)
	f := &Front{Log: log, ReadOnly: "/" + deployment.ReadOnlyFlag}
	if err == nil {
		err = json.Unmarshal(b, &f.Routes)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read routes: %w", err)
	}
	dir := os.Getenv("CREDENTIALS_DIRECTORY")
	f.Certificate, err = tls.LoadX509KeyPair(filepath.Join(dir, "server.crt"),
		filepath.Join(dir, "server.key"))
	if err != nil {
		return nil, fmt.Errorf("cannot read certificate: %w", err)
	}
	return f, nil
}

// Run serves until ctx is canceled, then waits up to ten seconds for requests in progress.
func (f *Front) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	settings := &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{f.Certificate},
		NextProtos: []string{"h2", "http/1.1"}}
	for _, r := range f.Routes {
		listener, err := net.Listen("tcp", ":"+strconv.Itoa(r.Port))
		if err != nil {
			return fmt.Errorf("cannot serve port %d: %w", r.Port, err)
		}
		server := &http.Server{
			Handler: f.guard(r, f.proxy(r)), TLSConfig: settings,
			ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
			ErrorLog: slog.NewLogLogger(f.Log.Handler(), slog.LevelDebug), // TLS handshake errors of clients
		}
		group.Go(func() error {
			if err := server.ServeTLS(listener, "", ""); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("cannot serve port %d: %w", r.Port, err)
			}
			return nil
		})
		group.Go(func() error {
			<-ctx.Done()
			within, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
			defer cancel()
			return server.Shutdown(within)
		})
	}
	if f.Ready != nil {
		if err := f.Ready(); err != nil {
			f.Log.Warn("cannot notify systemd", "error", err)
		}
	}
	return group.Wait()
}

// guard refuses changes while a migration of the databases may still be reverted.
func (f *Front) guard(route Route, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if changes(route.Port, r) {
			if _, err := os.Stat(f.ReadOnly); err == nil {
				w.Header().Set("Retry-After", "30")
				http.Error(w, "OpenStack is read-only until its update is committed", http.StatusServiceUnavailable)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// changes reports whether a request stores something that would not be stored again after a revert. The dashboard only
// calls the APIs, hypervisors repeat their reports to placement, and roostd repeats all but the actions of VMs.
func changes(port int, r *http.Request) bool {
	const dashboard, placement = 443, 8778
	switch {
	case r.Method == http.MethodGet, r.Method == http.MethodHead, r.Method == http.MethodOptions,
		port == dashboard, port == placement, r.URL.Path == "/v3/auth/tokens":
		return false
	}
	return !strings.HasPrefix(r.UserAgent(), "roost ") || strings.HasSuffix(r.URL.Path, "/action")
}

// proxy returns the handler that forwards requests to a route's service.
func (f *Front) proxy(route Route) http.Handler {
	warning := rate.Sometimes{Interval: time.Minute} // clients poll a service while it starts
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: "localhost"})
			r.Out.Host = r.In.Host
			r.SetXForwarded()
		},
		Transport: &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return route.dial(ctx)
			},
			DisableKeepAlives:  true, // uwsgi closes the connection after each response
			DisableCompression: true,
		},
		FlushInterval: -1, // consoles and downloads
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			if r.Context().Err() == nil {
				warning.Do(func() {
					f.Log.Warn("upstream service is not responding", "port", route.Port, "error", err)
				})
			}
			w.Header().Set("Retry-After", "1")
			http.Error(w, "the service is not responding", http.StatusServiceUnavailable)
		},
		ErrorLog: slog.NewLogLogger(f.Log.Handler(), slog.LevelDebug),
	}
}
