package uplink

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/fleet/link"
)

// Proxy is a kind of HTTP proxy. The empty one means none.
type Proxy string

// The kinds of proxy. Both accept only CONNECT.
const (
	Tunnel  Proxy = "tunnel"  // copies the bytes
	Inspect Proxy = "inspect" // ends TLS with its own certificate, and sends each request on a new connection
)

// Serve runs the proxy until the listener fails. It logs each request that it can read.
func (p Proxy) Serve(listener net.Listener, log *slog.Logger) error {
	dial := new(net.Dialer).DialContext
	if p == Inspect {
		inner := link.NewListener("proxy")
		defer inner.Close()
		server, err := newInspector(log)
		if err != nil {
			return err
		}
		go server.ServeTLS(inner, "", "") // ends with the listener
		dial = inner.Dial
	}
	return http.Serve(listener, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		log.Info("request", "method", r.Method, "host", r.Host)
		if r.Method != http.MethodConnect {
			http.Error(w, "the lab's proxy accepts only CONNECT", http.StatusMethodNotAllowed)
			return
		}
		server, err := dial(r.Context(), "tcp", r.Host)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		defer server.Close()
		client, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		_, _ = io.WriteString(client, "HTTP/1.1 200 OK\r\n\r\n") // a failure ends the copies
		link.Join(r.Context(), client, server)
	}))
}

// newInspector returns the server at which the tunnels of an inspecting proxy end.
func newInspector(log *slog.Logger) (*http.Server, error) {
	key, err := certificate.NewKey()
	if err != nil {
		return nil, err
	}
	own, err := certificate.SelfSign(key, "proxy", "lab", time.Now())
	if err != nil {
		return nil, err
	}
	return &http.Server{
		TLSConfig: &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{own.Raw}, PrivateKey: key}}},
		Handler: &httputil.ReverseProxy{
			Rewrite: func(r *httputil.ProxyRequest) {
				log.Info("inspected request", "method", r.In.Method, "host", r.In.Host, "path", r.In.URL.Path)
				r.Out.URL.Scheme = "https"
				r.Out.URL.Host = r.In.Host
			},
			// No CA has signed the certificate of a lab's hub.
			Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true},
		},
	}, nil
}
