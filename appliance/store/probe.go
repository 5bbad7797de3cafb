package store

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/types"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/etcdserver/api/membership"
)

const (
	connectTimeout  = 10 * time.Second // time after which a member counts as powered off
	maxMissedProbes = 3                // consecutive failures after which a learner has no leader
)

// peerStatus is the result of a probe of a peer port.
type peerStatus struct {
	allowed bool   // the peer accepts this member's key
	cluster string // cluster ID
	epoch   int64  // epoch of the active controller, as far as the peer has applied it
	key     string // fingerprint
	stalled bool   // its disk hangs
	applied uint64 // index of its last applied entry; 0 unless allowed
}

// probe requests the status of a peer port.
func (c *peerMonitor) probe(ctx context.Context, peerURL string, timeout time.Duration) (peerStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, peerURL+"/members", nil)
	if err != nil {
		return peerStatus{}, err
	}
	response, err := c.transport.RoundTrip(request)
	if err != nil {
		return peerStatus{}, err
	}
	defer response.Body.Close()
	if response.TLS == nil {
		return peerStatus{}, fmt.Errorf("%s is not a peer URL", peerURL)
	}
	out := peerStatus{
		allowed: response.StatusCode == http.StatusOK, cluster: response.Header.Get(clusterHeader),
		key: fingerprint(response.TLS.PeerCertificates[0].RawSubjectPublicKeyInfo),
	}
	out.stalled = response.Header.Get(stalledHeader) == "true"
	out.applied, _ = strconv.ParseUint(response.Header.Get(appliedHeader), 10, 64) // 0 if it is missing
	out.epoch, _ = strconv.ParseInt(response.Header.Get(epochHeader), 10, 64)      // likewise

	_, err = io.Copy(io.Discard, io.LimitReader(response.Body, 1<<20)) // so that the connection is reused
	return out, err
}

// reachable reports whether a member of this cluster responds promptly at a peer URL, and whether its disk hangs.
func (s *Store) reachable(ctx context.Context, peerURL string) (reachable, stalled bool) {
	status, err := s.peers.probe(ctx, peerURL, s.peers.peer.timeout())
	return err == nil && status.allowed && status.cluster == s.etcd.Server.Cluster().ID().String(), status.stalled
}

// mayBeRunning reports whether a member may be running, for decisions that are safe only if it is not. The kernel
// accepts connections however slow the process is, so a member is absent only if the connection fails or a foreign
// host has its address. An error means that it is running but did not respond.
func (c *peerMonitor) mayBeRunning(ctx context.Context, peerURL string) (status peerStatus, running bool, err error) {
	u, err := parsePeerURL(peerURL)
	if err != nil {
		return status, false, nil // it never listened
	}
	conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", u.Host)
	if err != nil {
		return status, false, ctx.Err()
	}
	conn.Close()
	status, err = c.probe(ctx, peerURL, 3*peerTimeout)
	if foreign := (*tls.CertificateVerificationError)(nil); errors.As(err, &foreign) {
		return status, false, nil
	}
	return status, true, err
}

// supersedes reports whether a member has continued the site in a new cluster, as it does after
// [Config.ForceNewCluster] or a restore. Both raise the epoch.
func (p peerStatus) supersedes(m *membership.Member, cluster string, epoch int64) bool {
	if key := publishedKey(m); p.cluster == "" || p.cluster == cluster || key != "" && key != p.key {
		return false
	}
	return p.epoch > epoch
}

// checkPeers probes the other members. It returns [ErrNotMember], now and at every later start, if one of them has
// formed a new cluster without this one. etcd ignores other clusters, so a voter with quorum would otherwise keep
// accepting writes: a split brain.
func (s *Store) checkPeers(ctx context.Context, disk diskState, timeout time.Duration) error {
	server := s.etcd.Server
	c := s.peers
	if !s.refreshEpoch(ctx) {
		return nil // the next check may read it
	}
	cluster := server.Cluster().ID().String()
	members := server.Cluster().Members()
	learner := slices.ContainsFunc(members, func(m *membership.Member) bool {
		return m.ID == server.MemberID() && m.IsLearner
	})
	successors := make(chan string, len(members))
	var leaderSilent atomic.Bool
	var wait sync.WaitGroup
	for _, m := range members {
		if m.ID == server.MemberID() || !m.IsStarted() || len(m.PeerURLs) == 0 {
			continue
		}
		wait.Go(func() {
			status, err := c.probe(ctx, m.PeerURLs[0], max(timeout, c.peer.timeout()))
			if err == nil && status.supersedes(m, cluster, c.port.epoch.Load()) {
				successors <- m.PeerURLs[0]
			}
			if err != nil && learner && m.ID == server.Leader() {
				leaderSilent.Store(true)
			}
		})
	}
	wait.Wait()
	if leaderSilent.Load() {
		c.missed.Add(1)
	} else {
		c.missed.Store(0)
	}
	if len(successors) == 0 {
		return nil
	}
	by := <-successors
	c.superseded.Store(true)
	return errors.Join(superseded(by), disk.update(func(r *diskMetadata) { r.Superseded = by }))
}

// refreshEpoch reads the epoch for the peer port, and reports whether it succeeded.
func (s *Store) refreshEpoch(ctx context.Context) bool {
	active, _, err := s.readActive(ctx, clientv3.WithSerializable())
	if active != nil {
		s.peers.port.epoch.Store(active.Epoch)
	}
	return err == nil
}

// leader returns the leader's ID, or 0 if there is none. A superseded member has none. An etcd learner starts no
// election, and so never notices that its leader is gone; the probes detect that instead.
func (s *Store) leader() types.ID {
	if c := s.peers; c != nil && (s.standby || c.superseded.Load() || c.missed.Load() >= maxMissedProbes) {
		return 0
	}
	if s.isStalled() {
		return 0
	}
	return s.etcd.Server.Leader()
}

func superseded(by string) error {
	return fmt.Errorf("%w: the controller at %s has continued the site without this one", ErrNotMember, by)
}
