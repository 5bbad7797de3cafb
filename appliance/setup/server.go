package setup

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hmac"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/charter"
	"roost/appliance/trust"
	"roost/images"
)

const (
	// occupiedWait is how long a machine with an installation waits for an operator before it boots that.
	occupiedWait = time.Minute
	// decisionWait replaces it once an operator has read the machine's description.
	decisionWait = 10 * time.Minute
)

// ServerConfig configures a [Server].
type ServerConfig struct {
	Settings *Settings
	Key      *ecdsa.PrivateKey // the machine key
	Pins     []images.Digest   // the roots that the image trusts; empty: any
	// Describe returns the machine. The server adds its keys.
	Describe func(context.Context) (*Machine, error)

	// Sealed, if set, makes this the server of a host that waits for its recovery key. It installs nothing, and Key is
	// the host's recovery identity.
	Sealed *api.SealedHost
	Unseal func(ctx context.Context, keys []string) error
}

// Server is a machine's side of the exchange. It passes each accepted request to [Server.Jobs].
type Server struct {
	config ServerConfig
	public string
	own    *tls.Certificate
	jobs   chan *Job

	mu       sync.Mutex // guards the fields below
	fleet    *charter.Fleet
	keys     *trust.Key // key for the next grant; nil after Withdraw
	status   Status
	deadline time.Time // time at which a machine with an installation boots that
}

// Job is a verified request.
type Job struct {
	Request
	Assignment *api.Assignment
	Keys       *trust.Key
}

// NewServer returns a server.
func NewServer(config ServerConfig) (s *Server, err error) {
	s = &Server{
		config: config, public: trust.ShowKey(&config.Key.PublicKey), jobs: make(chan *Job, 1),
		status: Status{State: Waiting}, deadline: time.Now().Add(occupiedWait),
	}
	s.fleet, err = config.Settings.Fleet()
	if err != nil {
		return nil, err
	}
	s.keys, err = trust.NewKey(time.Now())
	if err != nil {
		return nil, err
	}
	s.own, err = selfSigned(config.Key, commonName)
	return s, err
}

func selfSigned(key *ecdsa.PrivateKey, name string) (*tls.Certificate, error) {
	cert, err := certificate.SelfSign(key, name, "setup", time.Now())
	if err != nil {
		return nil, err
	}
	return &tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: key, Leaf: cert}, nil
}

// keyOf returns the public key of the first certificate, or "" if it is not one that Roost uses.
func keyOf(chain []*x509.Certificate) string {
	if len(chain) > 0 {
		if key, ok := chain[0].PublicKey.(*ecdsa.PublicKey); ok && key.Curve == elliptic.P256() {
			return trust.ShowKey(key)
		}
	}
	return ""
}

// Fingerprint returns the fingerprint of the machine.
func (s *Server) Fingerprint() string { return Fingerprint(s.public) }

// Jobs delivers the accepted requests. The server accepts no other until [Server.SetStatus] reports a failure.
func (s *Server) Jobs() <-chan *Job { return s.jobs }

// Status returns the progress, and the time at which a machine with an installation stops waiting.
func (s *Server) Status() (Status, time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.status, s.deadline
}

// SetStatus reports the progress of a job. [Occupied] replaces only [Waiting].
func (s *Server) SetStatus(state State, detail string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if state != Occupied || s.status.State == Waiting {
		s.status.State = state
		s.status.Detail = detail
	}
}

// Withdraw refuses all further requests. It fails if one has just been accepted.
func (s *Server) Withdraw() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.status.State != Installing {
		s.keys = nil
	}
	return s.keys == nil
}

// Serve serves the connections of a listener until ctx ends.
func (s *Server) Serve(ctx context.Context, listener net.Listener) {
	mux := http.NewServeMux()
	routes := map[string]func(*http.Request) (any, error){
		"GET " + machinePath:      s.describe,
		"PUT " + installationPath: s.accept,
		"GET " + installationPath: func(*http.Request) (any, error) { status, _ := s.Status(); return status, nil },
	}
	authorize := s.authorize
	verb := "roost site install"
	if s.config.Sealed != nil { // only the recovery key counts, because the settings are not authenticated
		routes = s.sealedRoutes()
		authorize = func(*http.Request) error { return nil }
		verb = "roost host recover"
	}
	for pattern, handle := range routes {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			var out any
			err := authorize(r)
			if err == nil {
				out, err = handle(r)
			}
			w.Header().Set("Content-Type", "application/json")
			if err != nil {
				out, _ = errors.AsType[*api.Problem](api.Invalid.Wrap(err))
				w.WriteHeader(http.StatusBadRequest)
			}
			json.NewEncoder(w).Encode(out) // the client is gone if this fails
		})
	}
	mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusNotFound)
		json.NewEncoder(w).Encode(api.NotFound.Errorf("cannot use the machine: it waits for %s", verb))
	})
	server := &http.Server{
		Handler: mux, ReadHeaderTimeout: 30 * time.Second, IdleTimeout: 2 * time.Minute, MaxHeaderBytes: 8 << 10,
		ErrorLog: log.New(io.Discard, "", 0), // the hosts of a site may dial this address, and reject the certificate
	}
	defer context.AfterFunc(ctx, func() { server.Close() })()
	server.Serve(tls.NewListener(listener, &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{*s.own}, ClientAuth: tls.RequestClientCert,
	}))
}

// ErrCode is the refusal of a machine that demands its [Code].
var ErrCode = &api.Problem{
	Kind: api.Denied, Code: api.CodeScreenCodeNeeded,
	Detail: "cannot use the machine: it needs the code on its screen", // frozen: release 0.4 compares it
}

// authorize accepts the site's root key, an admin of the fleet's charter or, on a medium that names neither, the code.
func (s *Server) authorize(r *http.Request) error {
	settings := s.config.Settings
	key := keyOf(r.TLS.PeerCertificates)
	if settings.NeedsCode() {
		if !hmac.Equal([]byte(r.Header.Get(codeHeader)), []byte(proveCode(Code(s.config.Key), s.public))) {
			return ErrCode
		}
		return nil
	}
	roots, _ := certificate.ParseChain([]byte(settings.Root)) // none on a spare's medium
	fleet := s.currentFleet()
	isAdmin := fleet != nil && slices.ContainsFunc(fleet.Charter.Admins,
		func(p api.Person) bool { return p.Key == key })
	switch {
	case key != "" && (isAdmin || key == keyOf(roots)):
		return nil
	case fleet != nil:
		return api.Denied.Errorf("cannot use the machine: its medium accepts only the admins in the charter of fleet %s",
			fleet.Charter.Name)
	}
	return s.errOtherSite()
}

func (s *Server) errOtherSite() error {
	return api.Denied.Errorf("cannot use the machine: its medium is for another site, named %s; create one for this "+
		"site with roost site medium", s.config.Settings.Site)
}

func (s *Server) currentFleet() *charter.Fleet {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fleet
}

// checkIdle returns an error unless the machine can take a request. The caller holds s.mu.
func (s *Server) checkIdle() error {
	if s.keys == nil || s.status.State == Installing || s.status.State == Installed {
		return api.Busy.Errorf("cannot use the machine: it is being installed, or is about to restart")
	}
	return nil
}

func (s *Server) describe(r *http.Request) (any, error) {
	s.mu.Lock()
	keys := s.keys
	err := s.checkIdle()
	s.deadline = time.Now().Add(decisionWait)
	s.mu.Unlock()
	if err != nil {
		return nil, err
	}
	m, err := s.config.Describe(r.Context())
	if err != nil {
		return nil, err
	}
	m.Time = time.Now()
	m.Proof = s.config.Settings.Proof(s.public)
	m.Root = s.config.Settings.Pin()
	m.Controllers = s.config.Settings.Controllers
	return m, keys.Requests(&m.Enrollment)
}

// accept verifies a request. Its keys serve only once, so that the next attempt can retire them.
func (s *Server) accept(r *http.Request) (any, error) {
	job := &Job{}
	claimed := api.Assignment{}
	err := json.NewDecoder(io.LimitReader(r.Body, MaxBackup/3*4+8<<20)).Decode(&job.Request)
	if err != nil || job.Grant == nil || json.Unmarshal(job.Grant.Document, &claimed) != nil {
		return nil, errors.New("cannot read the request: it is incomplete or too large")
	}
	root, err := trust.RootFingerprint(claimed.Root)
	switch {
	case err != nil:
		return nil, err
	case cmp.Or(s.config.Settings.Pin(), root) != root:
		return nil, s.errOtherSite()
	case len(s.config.Pins) > 0 && !slices.Contains(s.config.Pins, root):
		return nil, api.Denied.Errorf("cannot trust site %s: this image does not trust its root %s", claimed.Site, root)
	case claimed.Authority == "" || len(claimed.Controllers) == 0:
		return nil, errors.New("cannot open grant: it is not for a first controller")
	}
	next, err := trust.NewKey(time.Now())
	if err = cmp.Or(err, claimed.Config.Validate()); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.checkIdle(); err != nil {
		return nil, err
	}
	expect := trust.Expect{Root: root, Key: s.keys.Fingerprint(), Nonce: s.keys.Nonce}
	job.Assignment, err = trust.Open(job.Grant, expect)
	if err != nil {
		return nil, err
	}
	job.Keys = s.keys
	s.keys = next
	s.status = Status{State: Installing, Host: job.Assignment.Host}
	s.jobs <- job
	return s.status, nil
}
