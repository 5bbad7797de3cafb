package store

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/etcdhttp"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
)

// Every response of the peer port has these headers, even a refusal. A superseded member detects its state from them.
const (
	clusterHeader = "X-Etcd-Cluster-ID"
	epochHeader   = "Roost-Epoch"
	stalledHeader = "Roost-Stalled"
)

// appliedHeader tells an allowed member the applied index, for its [throttle].
const appliedHeader = "Roost-Applied"

// peerPort serves etcd's peer protocol to the keys of the [allowlist]. etcd's own listener checks only the authority.
type peerPort struct {
	listener net.Listener
	server   http.Server
	engine   *etcdserver.EtcdServer
	epoch    atomic.Int64
	stalled  atomic.Bool // see [Store.watchStall]
	// The member list from the cluster while this member joins. Its own list is incomplete until it has caught up.
	joining atomic.Pointer[[]*membership.Member]

	mu      sync.Mutex
	allowed map[net.Conn]*x509.Certificate // open connections
}

// listen binds the peer port.
func (p *Peer) listen() (*peerPort, error) {
	own, err := parsePeerURL(p.URL)
	if err != nil {
		return nil, err
	}
	info := p.tls()
	listener, err := rafthttp.NewListener(listenURL(own), &info)
	if err != nil {
		return nil, err
	}
	return &peerPort{listener: listener, allowed: map[net.Conn]*x509.Certificate{}}, nil
}

type connKey struct{}

// serve serves until the port is closed.
func (p *peerPort) serve(engine *etcdserver.EtcdServer, fail func(error)) {
	p.engine = engine
	p.server.Handler = p.guard(etcdhttp.NewPeerHandler(engine.Logger(), engine))
	// As in etcd.
	p.server.ReadTimeout = 5 * time.Minute
	p.server.ErrorLog = log.New(io.Discard, "", 0)
	p.server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, c)
	}
	p.server.ConnState = func(c net.Conn, state http.ConnState) {
		if state == http.StateClosed {
			p.mu.Lock()
			defer p.mu.Unlock()
			delete(p.allowed, c)
		}
	}
	go func() {
		if err := p.server.Serve(p.listener); !errors.Is(err, http.ErrServerClosed) {
			fail(fmt.Errorf("cannot serve the other members: %w", err))
		}
	}()
}

func (p *peerPort) close() {
	p.server.Close()
	p.listener.Close() // it may not have been served
}

func (p *peerPort) allowlist() allowlist {
	cluster := p.engine.Cluster()
	out := allowlist{cluster.ID(), p.engine.MemberID(), cluster.Members(), func(id types.ID) bool {
		return p.engine.IsIDRemoved(uint64(id))
	}}
	if listed := p.joining.Load(); listed != nil {
		out.members = *listed
		out.removed = func(id types.ID) bool {
			return !slices.ContainsFunc(*listed, func(m *membership.Member) bool { return m.ID == id })
		}
	}
	return out
}

func (p *peerPort) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(clusterHeader, p.engine.Cluster().ID().String())
		w.Header().Set(epochHeader, strconv.FormatInt(p.epoch.Load(), 10))
		w.Header().Set(stalledHeader, strconv.FormatBool(p.stalled.Load()))
		cert := r.TLS.PeerCertificates[0] // the handshake requires one
		if !p.allowlist().allows(cert) {
			w.Header().Set("Connection", "close")
			http.Error(w, "this key belongs to no member of the store", p.refusal(r))
			return
		}
		p.mu.Lock()
		p.allowed[r.Context().Value(connKey{}).(net.Conn)] = cert
		p.mu.Unlock()
		w.Header().Set(appliedHeader, strconv.FormatUint(p.engine.AppliedIndex(), 10))
		next.ServeHTTP(w, r)
	})
}

// refusal returns the status for a key that is not allowed. etcd stops a member that receives 410 or 403, and its data
// is then discarded, so only a removed member gets those.
func (p *peerPort) refusal(r *http.Request) int {
	from, err := types.IDFromString(r.Header.Get("X-Server-From"))
	switch {
	case err != nil || !p.engine.IsIDRemoved(uint64(from)):
		return http.StatusUnauthorized
	case strings.HasPrefix(r.URL.Path, rafthttp.RaftStreamPrefix):
		return http.StatusGone
	}
	return http.StatusForbidden
}

// disconnectRevoked closes the connections of keys that are no longer allowed. A stream is a single endless request.
func (p *peerPort) disconnectRevoked() {
	list := p.allowlist()
	p.mu.Lock()
	defer p.mu.Unlock()
	for conn, cert := range p.allowed {
		if !list.allows(cert) {
			conn.(*tls.Conn).NetConn().Close() // without waiting for the peer to read an alert
		}
	}
}
