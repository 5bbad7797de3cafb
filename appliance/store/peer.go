package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"
)

// PeerName is the name in the certificates of all members, which say nothing of addresses: those may change.
const PeerName = "store.roost.internal"

// The files in Peer.Dir. They are read at every handshake, so a renewed certificate needs no restart.
const (
	PeerAuthority   = "ca.crt" // signs members' certificates and nothing else: who has one can rewrite the site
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

		ClientCertAuth: true, ServerName: PeerName, SkipClientSANVerify: true,
	}
}

// configure has the engine listen for other members.
func (p *Peer) configure(c *embed.Config) error {
	own, err := parsePeerURL(p.URL)
	if err != nil {
		return err
	}
	c.ListenPeerUrls, c.AdvertisePeerUrls = []url.URL{listens(own)}, []url.URL{*own}
	c.InitialCluster = c.Name + "=" + p.URL
	c.PeerTLSInfo, c.TlsMinVersion = p.tls(), "TLS1.3"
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
// date, for instance because it was invited long ago: it is to ask for another, which [ErrLeft] says.
func (p *Peer) join(c *embed.Config, log *slog.Logger) error {
	round, err := rafthttp.NewRoundTripper(p.tls(), 5*peerTimeout)
	if err != nil {
		return fmt.Errorf("%w: cannot use the certificate for other members: %w", ErrLeft, err)
	}
	if t, ok := round.(*http.Transport); ok {
		defer t.CloseIdleConnections()
	}
	urls := slices.Sorted(maps.Values(p.Join))
	existing, err := etcdserver.GetClusterFromRemotePeers(zapLogger(log, nil), urls, round)
	if err != nil {
		return fmt.Errorf("%w: cannot join it at %s: %w", ErrLeft, strings.Join(urls, ", "), err)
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
			return fmt.Errorf("%w: it is still listed as member %s, which had data; it must be invited anew",
				ErrLeft, m.ID)
		}
		invited = true
	}
	if !invited {
		return fmt.Errorf("%w: the members at %s have not invited %s", ErrLeft, strings.Join(urls, ", "), p.URL)
	}
	c.InitialCluster, c.ClusterState = strings.Join(members, ","), embed.ClusterStateFlagExisting
	return nil
}

// company is what a member does for its place among others while it runs.
type company struct {
	peer   *Peer
	round  http.RoundTripper
	failed chan error // like that of the engine
	stop   context.CancelFunc
	done   sync.WaitGroup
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
func (s *Store) accompany(found look, peer *Peer) error {
	if peer == nil {
		if others := s.otherVoters(); len(others) > 0 {
			return fmt.Errorf("it has %d other members, and this one is not told how to reach them", len(others))
		}
		return found.note(nil)
	}
	round, err := rafthttp.NewRoundTripper(peer.tls(), peerTimeout)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(context.Background())
	s.company = &company{peer: peer, round: round, failed: make(chan error, 1), stop: stop}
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
		if err := found.note(s.otherVoters()); err != nil {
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
			s.company.failed <- err
			return
		case <-s.etcd.Server.StopNotify():
			if ctx.Err() == nil { // not by Close
				s.company.failed <- errRemoved
			}
			return
		case <-tick.C:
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

// otherVoters returns the peer URLs of the members that vote beside this one, by name.
func (s *Store) otherVoters() map[string]string {
	out := map[string]string{}
	for _, m := range s.etcd.Server.Cluster().Members() {
		if m.ID != s.etcd.Server.MemberID() && !m.IsLearner && len(m.PeerURLs) > 0 {
			out[m.Name] = m.PeerURLs[0]
		}
	}
	return out
}

// answers reports whether a member answers at its peers' port.
func (c *company) answers(ctx context.Context, peerURL string) bool {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, peerURL+"/version", nil)
	if err != nil {
		return false
	}
	answer, err := c.round.RoundTrip(request)
	if err != nil {
		return false
	}
	defer answer.Body.Close()
	_, err = io.Copy(io.Discard, answer.Body)
	return err == nil && answer.StatusCode == http.StatusOK
}
