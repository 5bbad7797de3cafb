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

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
	"go.etcd.io/etcd/server/v3/etcdserver/api/rafthttp"

	"roost/images/sleep"
)

// PeerName is the DNS name in all members' certificates. They contain no addresses, because those may change.
const PeerName = "store.roost.internal"

// The files in Peer.Dir. A member publishes its key when it starts, so it is restarted after they change.
const (
	PeerAuthority   = "ca.crt" // signs only members' certificates
	PeerCertificate = "peer.crt"
	PeerKey         = "peer.key"
)

const (
	peerTimeout     = time.Second // timeout for a small request to another member
	monitorInterval = time.Second // pause between checks of the cluster's members
	joinChecks      = 30          // number of checks for which the leader helps a new member to start
)

// remoteTimeout replaces peerTimeout and the election timeout for a member behind a router. A round trip may take
// 500 ms, and a lost packet holds up its connection for more than that.
const remoteTimeout = 3 * time.Second

// Peer configures the communication with other members. It is required for a store that has or had other members.
// Without it, a single-member store opens no listener.
type Peer struct {
	URL string // own peer URL, https://ADDRESS:PORT; never a virtual IP
	Dir string // holds the certificate files

	Join map[string]string // peer URLs of the cluster to join, by name; ignored if there is data

	Remote []string // peer URLs of the voters behind a router; with any, elections have the timers for a WAN
}

// timeout returns the timeout for a small request to another member. A remote voter may have a new URL by now.
func (p *Peer) timeout() time.Duration {
	if len(p.Remote) > 0 {
		return remoteTimeout
	}
	return peerTimeout
}

// electionTimeout returns the time without a message after which a follower campaigns, and a leader steps down.
func (p *Peer) electionTimeout() time.Duration {
	if len(p.Remote) > 0 {
		return remoteTimeout
	}
	return time.Second
}

func (p *Peer) tls() transport.TLSInfo {
	return transport.TLSInfo{
		CertFile:      filepath.Join(p.Dir, PeerCertificate),
		KeyFile:       filepath.Join(p.Dir, PeerKey),
		TrustedCAFile: filepath.Join(p.Dir, PeerAuthority),

		ClientCertAuth: true, ServerName: PeerName, SkipClientSANVerify: true, MinVersion: tls.VersionTLS13,
	}
}

// configure sets etcd's peer options. The store serves the peer port instead of etcd; see [peerPort].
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
	c.TickMs = 100
	c.ElectionMs = uint(p.electionTimeout().Milliseconds())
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

// listenURL returns the URL on which a member listens. It is the wildcard address of the peer URL's family, because a
// host may get its address after the store has started.
func listenURL(own *url.URL) url.URL {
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

// join configures etcd to join a cluster to which the active controller has added this member, and returns the current
// members. Any failure may mean that the membership is out of date, so it returns [ErrNotMember], and the caller
// requests a new one.
func (p *Peer) join(c *embed.Config, log *slog.Logger) ([]*membership.Member, error) {
	round, err := rafthttp.NewRoundTripper(p.tls(), 5*peerTimeout)
	if err != nil {
		return nil, fmt.Errorf("%w: cannot use the certificate for other members: %w", ErrNotMember, err)
	}
	if t, ok := round.(*http.Transport); ok {
		defer t.CloseIdleConnections()
	}
	urls := slices.Sorted(maps.Values(p.Join))
	existing, err := etcdserver.GetClusterFromRemotePeers(zapLogger(log, nil), urls, round)
	if err != nil {
		return nil, fmt.Errorf("%w: cannot join it at %s: %w", ErrNotMember, strings.Join(urls, ", "), err)
	}
	members := []string{c.Name + "=" + p.URL}
	invited := false
	for _, m := range existing.Members() {
		if !slices.Contains(m.PeerURLs, p.URL) {
			for _, other := range m.PeerURLs {
				members = append(members, m.ID.String()+"="+other)
			}
			continue
		}
		// A member that has started may have voted, and has lost that vote with its data.
		if !m.IsLearner || m.Name != "" {
			return nil, fmt.Errorf("%w: it is still listed as member %s, which had data; it must be invited again",
				ErrNotMember, m.ID)
		}
		invited = true
	}
	if !invited {
		return nil, fmt.Errorf("%w: the members at %s have not invited %s", ErrNotMember, strings.Join(urls, ", "),
			p.URL)
	}
	c.InitialCluster = strings.Join(members, ",")
	c.ClusterState = embed.ClusterStateFlagExisting
	return existing.Members(), nil
}

// peerMonitor holds the peer port and the state of the goroutine that monitors the other members.
type peerMonitor struct {
	peer      *Peer
	port      *peerPort
	transport http.RoundTripper
	failed    chan error // like etcd's Err channel
	stop      context.CancelFunc
	done      sync.WaitGroup
	missed    atomic.Int64 // consecutive probes of this learner that its leader did not answer

	superseded atomic.Bool // another member has formed a new cluster without this one
}

// newPeerMonitor binds the peer port.
func newPeerMonitor(peer *Peer) (*peerMonitor, error) {
	round, err := rafthttp.NewRoundTripper(peer.tls(), peer.electionTimeout())
	if err != nil {
		return nil, err
	}
	port, err := peer.listen()
	if err != nil {
		return nil, err
	}
	return &peerMonitor{peer: peer, port: port, transport: round, failed: make(chan error, 1), stop: func() {}}, nil
}

// fail reports the first failure.
func (c *peerMonitor) fail(err error) {
	select {
	case c.failed <- err:
	default:
	}
}

// ready waits until etcd accepts writes.
func (s *Store) ready(ctx context.Context) error {
	select {
	case <-s.etcd.Server.ReadyNotify():
		return nil
	case err := <-s.etcd.Err():
		return err
	case <-s.etcd.Server.StopNotify():
		return errRemoved // only a removal stops etcd without an error
	case <-ctx.Done():
		return ctx.Err()
	}
}

// startMonitor starts the goroutine that records the other members, keeps this member's peer URL current, and detects
// its removal.
func (s *Store) startMonitor(disk diskState) error {
	if s.peers == nil {
		if others := s.others(false); len(others) > 0 {
			return fmt.Errorf("it has %d other members, but no peer configuration", len(others))
		}
		return disk.recordPeers(nil, nil)
	}
	ctx, stop := context.WithCancel(context.Background())
	s.peers.stop = stop
	s.peers.port.joining.Store(nil)
	if err := s.checkPeers(ctx, disk, 3*peerTimeout); err != nil { // before the first write
		return err
	}
	if err := s.advertise(ctx); err != nil {
		s.log.Warn("cannot advertise the peer URL yet", "error", err)
	}
	s.peers.done.Go(func() { s.monitorPeers(ctx, disk) })
	s.peers.done.Go(func() { s.watchStall(ctx) })
	return nil
}

// close stops the monitor. The receiver may be nil.
func (c *peerMonitor) close() {
	if c == nil {
		return
	}
	c.stop()
	c.done.Wait()
	if t, ok := c.transport.(*http.Transport); ok {
		t.CloseIdleConnections()
	}
}

func (s *Store) monitorPeers(ctx context.Context, disk diskState) {
	tick := time.NewTicker(monitorInterval)
	defer tick.Stop()
	members := ""
	wakeups := 0
	for {
		now := ""
		for _, m := range s.etcd.Server.Cluster().Members() { // sorted by ID
			now += m.ID.String() + " " + m.Name + "\n"
		}
		if now != members {
			members = now
			wakeups = joinChecks
		}
		if wakeups > 0 && s.isLeader() {
			wakeups--
			s.wakeLearners(ctx)
		}
		if err := s.advertise(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("cannot advertise the peer URL", "error", err)
		}
		s.peers.port.disconnectRevoked()
		if err := disk.recordPeers(s.others(false), s.others(true)); err != nil {
			s.log.Warn("cannot record the other members of the store", "error", err)
		}
		s.maintainDatabase(ctx)
		select {
		case <-ctx.Done():
			return
		case err := <-s.etcd.Err():
			s.peers.fail(err)
			return
		case <-s.etcd.Server.StopNotify():
			if ctx.Err() == nil { // not by Close
				s.peers.fail(errRemoved)
			}
			return
		case <-tick.C:
			tick.Reset(sleep.AlignToSecond(time.Now(), monitorInterval))
		}
		if err := s.checkPeers(ctx, disk, peerTimeout); err != nil {
			s.peers.fail(err)
			return
		}
		select {
		case <-s.etcd.Server.StoppingNotify(): // etcd stopped during the probes; its database must not be read
			if ctx.Err() == nil {
				s.peers.fail(errRemoved)
			}
			return
		default:
		}
	}
}

// wakeLearners proposes a no-op entry. A new member that received a snapshot instead of the log becomes ready only
// after the next entry, which may take a long time on an idle site.
func (s *Store) wakeLearners(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	_ = s.proposeNoop(ctx) // without quorum, no member can join anyway
}

// maintainDatabase defragments and cleans the database, unless etcd is stopping.
func (s *Store) maintainDatabase(ctx context.Context) {
	err := whileOpen(ctx, s.etcd.Server, func(ctx context.Context) error {
		if err := s.defragIfNeeded(ctx); err != nil && ctx.Err() == nil {
			s.log.Warn("cannot defragment the store", "error", err)
		}
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		return s.clean(ctx)
	})
	if err != nil && ctx.Err() == nil && !errors.Is(err, rpctypes.ErrStopped) {
		s.log.Warn("cannot purge plaintext records from the store", "error", err)
	}
}

// advertise updates this member's peer URL in the cluster. A single-member store had none, and addresses can change.
func (s *Store) advertise(ctx context.Context) error {
	own := s.etcd.Server.Cluster().Member(s.etcd.Server.MemberID())
	if own == nil || slices.Equal(own.PeerURLs, []string{s.peers.peer.URL}) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 5*peerTimeout)
	defer cancel()
	_, err := s.client.MemberUpdate(ctx, uint64(own.ID), []string{s.peers.peer.URL})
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
