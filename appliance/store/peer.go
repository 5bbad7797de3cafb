package store

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
)

// PeerName is the name in the certificates of all members, which say nothing of addresses: those may change.
const PeerName = "store.roost.internal"

// The files in Peer.Dir. A member publishes its key when it starts, so it is restarted after they change.
const (
	PeerAuthority   = "ca.crt" // signs members' certificates and nothing else
	PeerCertificate = "peer.crt"
	PeerKey         = "peer.key"
)

const (
	peerTimeout = time.Second // for the answer of another member to a small request
	mindEvery   = time.Second // a look at the members that this process knows
	joinTime    = 30          // of these looks, in which an invited member begins
)

// Peer says how a member speaks with the others. A store that has or had others needs one; a lone one has no listener
// without it.
type Peer struct {
	URL string // own, https://ADDRESS:PORT; never an address that moves between hosts
	Dir string // holds the certificate files

	Join map[string]string // peer URLs, by name, of members whose store a new member joins; ignored when there are data
}

func (p *Peer) tls() transport.TLSInfo {
	return transport.TLSInfo{
		CertFile:      filepath.Join(p.Dir, PeerCertificate),
		KeyFile:       filepath.Join(p.Dir, PeerKey),
		TrustedCAFile: filepath.Join(p.Dir, PeerAuthority),

		ClientCertAuth: true, ServerName: PeerName, SkipClientSANVerify: true, MinVersion: tls.VersionTLS13,
	}
}

// configure makes the engine a member with peers. The store listens in its place, see [peerPort].
func (p *Peer) configure(c *embed.Config) error {
	own, err := parsePeerURL(p.URL)
	if err != nil {
		return err
	}
	pair, err := p.keyPair()
	if err != nil {
		return err
	}
	c.AdvertiseClientUrls[0].Fragment = fingerprint(pair.Leaf.RawSubjectPublicKeyInfo) // see publishedKey
	c.AdvertisePeerUrls = []url.URL{*own}
	c.InitialCluster = c.Name + "=" + p.URL
	c.PeerTLSInfo = p.tls()
	c.TickMs, c.ElectionMs = 100, 1000
	return nil
}

func parsePeerURL(text string) (*url.URL, error) {
	own, err := url.Parse(text)
	if err == nil && (own.Scheme != "https" || own.Port() == "" || own.Path != "" || own.Hostname() == "") {
		err = errors.New("not of the form https://ADDRESS:PORT")
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use peer URL %q: %w", text, err)
	}
	return own, nil
}

// listens returns where a member listens: on all addresses of its own one's family, because a host may get its address
// after the store has started.
func listens(own *url.URL) url.URL {
	host := own.Hostname()
	switch {
	case strings.HasPrefix(host, "127.") || host == "::1":
	case strings.Contains(host, ":"):
		host = "::"
	default:
		host = "0.0.0.0"
	}
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return url.URL{Scheme: own.Scheme, Host: host + ":" + own.Port()}
}

// join has a new member join a store whose active controller has invited it. Whatever fails, its place may be out of
// date, for instance because it was invited long ago: it is to ask for another, which [ErrLeft] says. It returns
// the present members.
func (p *Peer) join(c *embed.Config, log *slog.Logger) ([]*membership.Member, error) {
	round, err := rafthttp.NewRoundTripper(p.tls(), 5*peerTimeout)
	if err != nil {
		return nil, fmt.Errorf("%w: cannot use the certificate for other members: %w", ErrLeft, err)
	}
	if t, ok := round.(*http.Transport); ok {
		defer t.CloseIdleConnections()
	}
	urls := slices.Sorted(maps.Values(p.Join))
	existing, err := etcdserver.GetClusterFromRemotePeers(zapLogger(log, nil), urls, round)
	if err != nil {
		return nil, fmt.Errorf("%w: cannot join it at %s: %w", ErrLeft, strings.Join(urls, ", "), err)
	}
	members, invited := []string{c.Name + "=" + p.URL}, false
	for _, m := range existing.Members() {
		if !slices.Contains(m.PeerURLs, p.URL) {
			for _, other := range m.PeerURLs {
				members = append(members, m.ID.String()+"="+other)
			}
			continue
		}
		// One that had started may have voted, and has forgotten it with its data.
		if !m.IsLearner || m.Name != "" {
			return nil, fmt.Errorf("%w: it is still listed as member %s, which had data; it must be invited anew",
				ErrLeft, m.ID)
		}
		invited = true
	}
	if !invited {
		return nil, fmt.Errorf("%w: the members at %s have not invited %s", ErrLeft, strings.Join(urls, ", "), p.URL)
	}
	c.InitialCluster, c.ClusterState = strings.Join(members, ","), embed.ClusterStateFlagExisting
	return existing.Members(), nil
}

// company is what a member does for its place among others while it runs.
type company struct {
	peer   *Peer
	port   *peerPort
	round  http.RoundTripper
	failed chan error // like that of the engine
	stop   context.CancelFunc
	done   sync.WaitGroup
	missed atomic.Int64 // probes in a row that the leader of this learner did not answer

	superseded atomic.Bool // another member has continued the site without this one
}

// newCompany binds the peer port.
func newCompany(peer *Peer) (*company, error) {
	round, err := rafthttp.NewRoundTripper(peer.tls(), peerTimeout)
	if err != nil {
		return nil, err
	}
	port, err := peer.listen()
	if err != nil {
		return nil, err
	}
	return &company{peer: peer, port: port, round: round, failed: make(chan error, 1), stop: func() {}}, nil
}

// fail reports the first failure.
func (c *company) fail(err error) {
	select {
	case c.failed <- err:
	default:
	}
}

// ready waits until the engine takes writes.
func (s *Store) ready(ctx context.Context) error {
	select {
	case <-s.etcd.Server.ReadyNotify():
		return nil
	case err := <-s.etcd.Err():
		return err
	case <-s.etcd.Server.StopNotify():
		return errRemoved // nothing else stops an engine that has not failed
	case <-ctx.Done():
		return ctx.Err()
	}
}

// accompany begins to keep the record of the other voters and the own address, and to look whether the others have
// removed this member.
func (s *Store) accompany(found look) error {
	if s.company == nil {
		if others := s.others(false); len(others) > 0 {
			return fmt.Errorf("it has %d other members, and this one is not told how to reach them", len(others))
		}
		return found.note(nil, nil)
	}
	ctx, stop := context.WithCancel(context.Background())
	s.company.stop = stop
	s.company.port.joining.Store(nil)
	if err := s.checkPeers(ctx, found, 3*peerTimeout); err != nil { // before the first write
		return err
	}
	if err := s.advertise(ctx); err != nil {
		s.log.Warn("cannot tell the other members the address of this one yet", "error", err)
	}
	s.company.done.Go(func() { s.mind(ctx, found) })
	return nil
}

// leave may be called without any.
func (c *company) leave() {
	if c == nil {
		return
	}
	c.stop()
	c.done.Wait()
	if t, ok := c.round.(*http.Transport); ok {
		t.CloseIdleConnections()
	}
}

func (s *Store) mind(ctx context.Context, found look) {
	tick := time.NewTicker(mindEvery)
	defer tick.Stop()
	members, stirs := "", 0
	for {
		now := ""
		for _, m := range s.etcd.Server.Cluster().Members() { // in the order of their ids
			now += m.ID.String() + " " + m.Name + "\n"
		}
		if now != members {
			members, stirs = now, joinTime
		}
		if stirs > 0 && s.leads() {
			stirs--
			s.welcome(ctx)
		}
		if err := s.advertise(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("cannot tell the other members the address of this one", "error", err)
		}
		s.company.port.disconnectRevoked()
		if err := found.note(s.others(false), s.others(true)); err != nil {
			s.log.Warn("cannot note the other members of the store", "error", err)
		}
		if err := s.tidy(); err != nil {
			s.log.Warn("cannot give back room in the store", "error", err)
		}
		if err := s.clean(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("cannot remove records from the store that were not encrypted", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case err := <-s.etcd.Err():
			s.company.fail(err)
			return
		case <-s.etcd.Server.StopNotify():
			if ctx.Err() == nil { // not by Close
				s.company.fail(errRemoved)
			}
			return
		case <-tick.C:
		}
		if err := s.checkPeers(ctx, found, peerTimeout); err != nil {
			s.company.fail(err)
			return
		}
		select {
		case <-s.etcd.Server.StoppingNotify(): // during the probes; its database must not be read any more
			if ctx.Err() == nil {
				s.company.fail(errRemoved)
			}
			return
		default:
		}
	}
}

// welcome lets a new member begin. One that got a copy instead of the whole log takes part only after the next
// change, and on a quiet site that may be long in coming.
func (s *Store) welcome(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	_ = s.stir(ctx) // without a majority nobody joins
}

// tidy gives back the room of history that was given up, where little else is left of the quota. A store takes no write
// while any of its members is full, and who leads can do this only for itself.
func (s *Store) tidy() error {
	data := s.etcd.Server.Backend()
	if data.Size() < s.etcd.Server.Cfg.QuotaBackendBytes*3/4 || data.SizeInUse() > data.Size()/2 {
		return nil
	}
	return data.Defrag()
}

// advertise corrects the address at which the others reach this member: a lone one had none, and a host may move.
func (s *Store) advertise(ctx context.Context) error {
	own := s.etcd.Server.Cluster().Member(s.etcd.Server.MemberID())
	if own == nil || slices.Equal(own.PeerURLs, []string{s.company.peer.URL}) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*peerTimeout)
	defer cancel()
	_, err := s.client.MemberUpdate(ctx, uint64(own.ID), []string{s.company.peer.URL})
	return err
}

// others returns the peer URLs, by name, of the other voters, or of the other learners that have started.
func (s *Store) others(learners bool) map[string]string {
	out := map[string]string{}
	for _, m := range s.etcd.Server.Cluster().Members() {
		empty := m.IsLearner && !m.IsStarted()
		if m.ID != s.etcd.Server.MemberID() && m.IsLearner == learners && !empty && len(m.PeerURLs) > 0 {
			out[m.Name] = m.PeerURLs[0]
		}
	}
	return out
}
