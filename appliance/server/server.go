// Package server is the REST API of the control plane: HTTPS with TLS 1.3, and a table of routes that says of each
// who may call it, what it takes and what it returns.
//
// Everything else follows from that table: the mux, the access check, the limits, the kinds of record that can be
// watched and the OpenAPI 3.1 document at /v1/openapi.json. Each file has the routes of one noun. A handler decodes
// nothing and knows no HTTP status; it calls one manager or reads the store.
//
// Certificates and records together decide who calls. TLS asks for a certificate and checks none; package trust says
// what the certificate proves; the store says whether that host or operator still has access. So removing a record
// locks out at once, with no revocation list.
//
// What is not below /v1 or /v2 is the web console (package console), which calls the same routes as its users.
//
// Promises: every change is in the audit record, and so are refused ones, of which a flood is counted; a body larger
// than its route allows is refused before it is read; a watch resumes after any revision that is still in history;
// shutdown lets running requests end.
//
// Rejected: a web framework (the table is shorter than its configuration); generated handlers from a hand-written
// OpenAPI file (two sources of truth); user passwords.
package server

import (
	"context"
	"crypto"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"

	"roost/appliance/api"
	"roost/appliance/backup"
	"roost/appliance/component"
	"roost/appliance/config"
	"roost/appliance/console"
	"roost/appliance/enrol"
	"roost/appliance/fault"
	"roost/appliance/fault/message"
	"roost/appliance/host"
	"roost/appliance/journal"
	"roost/appliance/quorum"
	"roost/appliance/software"
	"roost/appliance/store"
	"roost/appliance/trust"
)

const (
	maxConnections = 4096
	leastPatience  = 10 * time.Second // for the slowest of clients to take one piece of an answer
)

// Config of a server. All but Registry, Backups, Restored, Handover, Keep, Now and Log are needed.
type Config struct {
	Store      *store.Store
	Authority  *trust.Authority
	Configs    *config.Manager
	Trust      *trust.Manager
	Enrol      *enrol.Manager
	Host       *host.Manager
	Software   *software.Manager
	Components *component.Manager
	Journal    *journal.Manager
	Faults     *fault.Manager
	Messages   *message.Manager
	Depot      software.Depot
	Backups    *backup.Manager // nil on a seed
	Quorum     *quorum.Manager // nil on a seed
	// Activate makes another controller the active one
	Activate func(context.Context, store.Actor, *api.Handover) (*api.Handover, error)
	Restored func() // called when a restored store is ready
	// Handover writes the backup that a new controller starts with, encrypted for the holder of a key; nil: none
	Handover  func(w io.Writer, to crypto.PublicKey) error
	Registry  http.Handler // OCI distribution API at /v2/; nil: none
	Addresses []net.IP     // in the server's certificate beside its fixed name
	Keep      trust.Dir    // keeps that certificate; nil: each start makes another one
	Now       func() time.Time
	Log       *slog.Logger
}

// Server serves the API.
type Server struct {
	config  Config
	routes  []route
	present present
	notices atomic.Pointer[http.Header] // in every answer; nil: none yet

	refusals refusals
	denials  denials
	outage   outage

	mu          sync.Mutex       // guards certificate
	certificate *tls.Certificate // renewed at two thirds of its life

	given    atomic.Pointer[tls.Certificate] // the site's own for its console; nil: none
	floating atomic.Pointer[[]net.IP]        // the site's own addresses, which browsers look for in the certificate
}

// New makes a server.
func New(config Config) *Server {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	s := &Server{config: config}
	s.floating.Store(new([]net.IP))
	s.routes = s.table()
	return s
}

// Serve answers on listener until ctx ends, then lets running requests end for a few seconds.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	streams, stop := context.WithCancel(context.WithoutCancel(ctx)) // ends long requests at shutdown
	server := &http.Server{
		Handler: s.Handler(),
		TLSConfig: &tls.Config{
			MinVersion: tls.VersionTLS13, ClientAuth: tls.RequestClientCert, NextProtos: []string{"h2", "http/1.1"},
			GetCertificate: s.choose,
		},
		ReadHeaderTimeout: leastPatience, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 32 << 10,
		ErrorLog:    slog.NewLogLogger(quiet{s.config.Log.Handler()}, slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return streams },
		ConnContext: remember,
	}
	s.follow(streams) // the first answer has the notices already
	following := make(chan struct{})
	go func() {
		defer close(following)
		kinds := []string{"site", "siteconfig", "authority", trust.CertificateKind}
		s.config.Store.Follow(streams, kinds, 0, time.Minute, s.follow)
	}()
	defer func() {
		stop()
		<-following
	}()
	ended := make(chan error, 1)
	go func() { ended <- server.ServeTLS(netutil.LimitListener(listener, maxConnections), "", "") }()
	select {
	case err := <-ended:
		return fmt.Errorf("cannot serve API: %w", err)
	case <-ctx.Done():
	}
	stop()
	patience, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	err := server.Shutdown(patience)
	if err != nil {
		server.Close()
	}
	if err := <-ended; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("cannot serve API: %w", err)
	}
	return nil
}

// own returns the server's certificate, making a new one when two thirds of its life are over.
func (s *Server) own() (*tls.Certificate, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	authority, now := s.config.Authority, s.config.Now()
	addresses := slices.Concat(s.config.Addresses, *s.floating.Load())
	if authority.Serves(s.certificate, addresses, now) {
		return s.certificate, nil
	}
	if s.config.Keep == nil {
		certificate, err := authority.Server(addresses, now)
		if err != nil {
			return nil, err
		}
		s.certificate = certificate
		return certificate, nil
	}
	certificate, err := authority.KeptServer(s.config.Keep, addresses, now)
	if certificate == nil {
		return nil, err
	}
	if err != nil {
		s.config.Log.Warn("browsers will warn again of this controller after its next start", "error", err)
	}
	s.certificate = certificate
	return certificate, nil
}

// Handler returns the API and the console as a handler. It needs the connection state of TLS to know callers.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	unknown := unrouted(mux)
	// a browser shows its certificate whichever page makes it send a request
	protection := http.NewCrossOriginProtection()
	protection.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fail(w, api.Denied.Errorf("cannot do this: another site asked for it"))
	}))
	for _, r := range s.routes {
		mux.Handle(r.method+" "+r.path, protection.Handler(s.guard(r)))
	}
	if s.config.Registry != nil {
		mux.Handle("/v2/", protection.Handler(s.registry()))
	}
	mux.HandleFunc("/v1/", unknown)
	mux.Handle("/", console.New(console.Config{
		API: consoleAPI{s, mux}, Sessions: staleSessions{s.config.Trust, s}, Unknown: unknown, Now: s.config.Now,
		Log: s.config.Log,
	}))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if notices := s.notices.Load(); notices != nil {
			maps.Copy(w.Header(), *notices)
		}
		mux.ServeHTTP(w, r)
	})
}

// quiet drops what strangers can make net/http log, such as failed handshakes, to debug level.
type quiet struct{ slog.Handler }

// WithGroup and WithAttrs of the embedded handler suffice: ErrorLog adds neither.
