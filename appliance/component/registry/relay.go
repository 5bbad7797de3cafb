//go:build linux

package registry

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"runtime"
	"strings"
	"time"

	"roost/appliance/linux"
)

// Relay is containerd's mirror on the loopback of a node. It passes pulls to the active controller with the host's
// certificate, which containerd could neither fail over with nor renew.
//
// The relay and containerd authenticate each other with one self-signed key in a file that only root can read. Other
// local programs therefore can neither pull through the relay, nor take its port and receive pull secrets.
type Relay struct {
	server *http.Server
}

// NewRelay returns a relay to the site at a base URL. It creates keyFile if necessary.
func NewRelay(keyFile, site string, transport http.RoundTripper, log *slog.Logger) (*Relay, error) {
	target, err := url.Parse(site)
	if err != nil {
		return nil, fmt.Errorf("cannot relay to the site's registry: %w", err)
	}
	pair, err := relayKey(keyFile)
	if err != nil {
		return nil, fmt.Errorf("cannot create the key of the registry relay: %w", err)
	}
	clients := x509.NewCertPool()
	clients.AddCert(pair.Leaf)
	quiet := slog.NewLogLogger(log.Handler(), slog.LevelDebug) // containerd logs each failure
	proxy := &httputil.ReverseProxy{
		Transport: transport, FlushInterval: -1, ErrorLog: quiet,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL = &url.URL{Scheme: target.Scheme, Host: target.Host, Path: sitePath(r.In)}
			r.Out.Host = ""
			if q, _ := parseRoute(sitePath(r.In)); q.endpoint == manifestsEndpoint {
				r.Out.URL.RawQuery = architectureParameter + "=" + runtime.GOARCH
				r.Out.Method = http.MethodGet // a standby controller names the active one in the body
			}
		},
	}
	return &Relay{&http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if _, ok := parseRoute(sitePath(r)); !ok || !isRead(r) {
				http.NotFound(w, r)
				return
			}
			proxy.ServeHTTP(w, r)
		}),
		TLSConfig: &tls.Config{
			MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{pair},
			ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: clients,
		},
		// Without HTTP/2, a broken response is an unexpected EOF, after which containerd resumes.
		TLSNextProto:      map[string]func(*http.Server, *tls.Conn, http.Handler){},
		ReadHeaderTimeout: 10 * time.Second, IdleTimeout: time.Minute, ErrorLog: quiet,
	}}, nil
}

// sitePath returns the path of a request at the site. containerd names the upstream registry in the parameter ns.
func sitePath(r *http.Request) string {
	rest, ok := strings.CutPrefix(r.URL.Path, "/v2/")
	if !ok {
		return ""
	}
	return "/v2/" + Name{Repository: strings.ToLower(r.URL.Query().Get("ns"))}.Path() + "/" + rest
}

// Serve serves containerd until ctx ends or the listener fails.
func (r *Relay) Serve(ctx context.Context, listener net.Listener) error {
	defer context.AfterFunc(ctx, func() { r.server.Close() })()
	if err := r.server.ServeTLS(listener, "", ""); ctx.Err() == nil {
		return fmt.Errorf("cannot relay to the site's registry: %w", err)
	}
	return nil
}

// relayKey reuses the key of an earlier process, which pulls in progress have loaded. Its certificate is valid whatever
// the clock shows.
func relayKey(path string) (tls.Certificate, error) {
	text, _ := os.ReadFile(path) // an unreadable file is replaced
	if pair, err := tls.X509KeyPair(text, text); err == nil {
		return pair, nil
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return tls.Certificate{}, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "roost:registry-relay"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		NotBefore: time.Unix(0, 0), NotAfter: time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return tls.Certificate{}, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return tls.Certificate{}, err
	}
	text = append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	if err := linux.Replace(path, text, 0o600); err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(text, text)
}
