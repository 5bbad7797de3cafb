// Package server is the REST API of the control plane: HTTPS with TLS 1.3, and a route table that declares the access,
// request and response of each operation.
//
// The mux, authorization, body limits, the kinds that can be watched and the OpenAPI 3.1 document at /v1/openapi.json
// are derived from that table; operations.yaml adds the prose. Each file has the routes of one resource. A handler
// calls one manager or reads the store; package rest decodes its body and sets the status code.
//
// The table also declares the role, personalities, recent sign-in, dry run and audit action of each route. Their
// defaults are the strictest; see policy.go.
//
// Certificates and records together authenticate a caller. TLS requests a certificate without verifying it, package
// trust verifies it, and the store determines whether that host or operator still has access. Deleting a record
// therefore revokes access at once, without a revocation list.
//
// Paths outside /v1, /v2 and /metrics belong to the web console (package console), which calls the same routes on
// behalf of its users.
//
// Promises: every change is audited, including refused ones, of which a flood is only counted; a body is never read
// beyond its route's limit; a watch can resume after any revision that is not compacted; shutdown lets running
// requests finish.
//
// Rejected: user passwords.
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
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/backup"
	"roost/appliance/component"
	"roost/appliance/component/registry"
	"roost/appliance/console"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/notify"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/host/ups"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/service/quorum"
	"roost/appliance/manager/software"
	"roost/appliance/rest"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

const (
	maxConnections = 4096
	clientTimeout  = 10 * time.Second // time for a slow client to send its headers or read one part of a response
)

// Config configures a server. It names only the managers that several resources share. Any other manager supplies its
// [Routes] and its topic.
type Config struct {
	Store      *store.Store
	Authority  *trust.Authority
	Configs    *config.Manager
	Trust      *trust.Manager
	Enroll     *enroll.Manager
	Host       *host.Manager
	Software   *software.Manager
	Components *component.Manager
	Remote     *remote.Broker
	BMCs       *bmc.Manager
	Firewall   *firewall.Manager
	Usage      *usage.Manager
	Faults     *fault.Manager
	Messages   *notify.Manager
	Depot      software.Depot

	Routes     Routes // routes of the other managers; the server refuses the missing ones, as on a seed
	Topics     []poll.Topic
	Controller *Controller // nil on a seed

	// Packages returns the packages of a release in this controller's depot. It may be nil.
	Packages func(context.Context, images.Digest) ([]api.ReleasePackage, error)
	// SeedBackup writes the backup from which a seed's new controller starts, encrypted for a key; nil: none.
	SeedBackup func(w io.Writer, to crypto.PublicKey) error
	Registry   http.Handler     // OCI distribution API at /v2/; nil: none
	Addresses  []net.IP         // added to the server's certificate, besides its fixed name
	CertDir    trust.Dir        // stores that certificate; nil: each start issues a new one
	Now        func() time.Time // may be nil
	Log        *slog.Logger     // may be nil
}

// Controller has the shared parts that only an installed controller has. All are required.
type Controller struct {
	Backups *backup.Manager
	Quorum  *quorum.Manager
	Fences  *fence.Manager
	UPS     *ups.Manager
	Images  *registry.Registry
	Calls   net.Listener // connections that arrive through the hub
	// DiagnosticCalls has those that arrive on the diagnostic link.
	DiagnosticCalls net.Listener
	// Operations returns the changes of components that are in progress.
	Operations func(*store.Tx) []api.Operation
	// Activate switches over to another controller.
	Activate func(context.Context, store.Actor, *api.Handover) (*api.Handover, error)
	Restored func() // called when a restored store is ready

	Checklist ChecklistSources
}

// Server serves the API.
type Server struct {
	config      Config
	routes      []route
	streams     streams
	headers     atomic.Pointer[http.Header] // added to every response; nil: none yet
	controllers atomic.Pointer[[]string]    // their URLs; nil if the last refresh failed

	document func() ([]byte, error) // the OpenAPI document, built on first use

	refusals refusalLimiter
	denials  denials
	reads    auditedReads
	removed  removedHosts
	outage   outage

	mu          sync.Mutex       // guards certificate
	certificate *tls.Certificate // renewed after two thirds of its lifetime

	consoleCert atomic.Pointer[tls.Certificate] // installed by an admin; nil: none
	virtualIPs  atomic.Pointer[[]net.IP]        // browsers expect them in the certificate
}

// New returns a server.
func New(config Config) *Server {
	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	s := &Server{config: config, document: sync.OnceValues(OpenAPI)}
	s.virtualIPs.Store(new([]net.IP))
	s.routes = s.table()
	return s
}

// ErrRestart is the cause with which to cancel [Server.Serve] if new connections wait for its successor. Running
// requests are then canceled only after drainTime.
var ErrRestart = errors.New("the API restarts")

const drainTime = 2 * time.Second

// Serve accepts connections on listener until ctx is done. It then cancels running requests, and gives them a few
// seconds to return.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	requests, stop := context.WithCancel(context.WithoutCancel(ctx)) // cancels long requests at shutdown
	server := &http.Server{
		Handler: s.Handler(),
		TLSConfig: &tls.Config{
			MinVersion: tls.VersionTLS13, ClientAuth: tls.RequestClientCert, NextProtos: []string{"h2", "http/1.1"},
			GetCertificate: s.getCertificate,
		},
		ReadHeaderTimeout: clientTimeout, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 32 << 10,
		ErrorLog:    slog.NewLogLogger(s.config.Log.Handler(), slog.LevelDebug),
		BaseContext: func(net.Listener) context.Context { return requests },
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return withDiagnostic(withConnIdentity(ctx, conn), conn)
		},
	}
	s.refresh(requests) // so that the first response has the headers
	following := make(chan struct{})
	go func() {
		defer close(following)
		kinds := []string{"site", "siteconfig", "authority", trust.CertificateKind}
		s.config.Store.Follow(requests, kinds, 0, time.Minute, s.refresh)
	}()
	defer func() {
		stop()
		<-following
		s.streams.cancelAtEndDates(nil, s.config.Now)
	}()
	defer s.serveCalls(server)()
	served := make(chan error, 1)
	go func() { served <- server.ServeTLS(netutil.LimitListener(listener, maxConnections), "", "") }()
	select {
	case err := <-served:
		return fmt.Errorf("cannot serve API: %w", err)
	case <-ctx.Done():
	}
	if errors.Is(context.Cause(ctx), ErrRestart) {
		defer time.AfterFunc(drainTime, stop).Stop()
	} else {
		stop()
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	err := server.Shutdown(grace)
	if err != nil {
		server.Close()
	}
	if err := <-served; !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("cannot serve API: %w", err)
	}
	return nil
}

// serverCertificate returns the server's certificate, and renews it after two thirds of its lifetime.
func (s *Server) serverCertificate() (*tls.Certificate, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	authority := s.config.Authority
	now := s.config.Now()
	addresses := slices.Concat(s.config.Addresses, *s.virtualIPs.Load())
	if authority.IsCurrent(s.certificate, addresses, now) {
		return s.certificate, nil
	}
	if s.config.CertDir == nil {
		certificate, err := authority.Server(addresses, now)
		if err != nil {
			return nil, err
		}
		s.certificate = certificate
		return certificate, nil
	}
	certificate, err := authority.PersistentServer(s.config.CertDir, addresses, now)
	if certificate == nil {
		return nil, err
	}
	if err != nil {
		s.config.Log.Warn("cannot store the server certificate; browsers will warn again after a restart", "error", err)
	}
	s.certificate = certificate
	return certificate, nil
}

// Handler returns the handler of the API and the console. It needs the TLS connection state to authenticate callers.
func (s *Server) Handler() http.Handler {
	mux := http.NewServeMux()
	unknown := rest.Unrouted(mux)
	for _, r := range s.routes {
		mux.Handle(r.Pattern(), rest.SameOrigin(s.routeHandler(r)))
	}
	if s.config.Registry != nil {
		mux.Handle("/v2/", rest.SameOrigin(s.registry()))
	}
	mux.HandleFunc("/v1/", unknown)
	mux.Handle("/", console.New(console.Config{
		API: consoleAPI{s, mux}, Sessions: staleSessions{s.config.Trust, s}, Unknown: unknown, Now: s.config.Now,
		NoVNC: os.DirFS("/usr/share/novnc"), Log: s.config.Log,
	}))
	diagnostic := s.diagnosticHandler()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if headers := s.headers.Load(); headers != nil {
			maps.Copy(w.Header(), *headers)
		}
		if isDiagnostic(r.Context()) {
			diagnostic.ServeHTTP(w, r)
			return
		}
		s.listControllers(w.Header())
		mux.ServeHTTP(w, r)
	})
}
