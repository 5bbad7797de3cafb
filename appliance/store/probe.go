package store

import (
	"context"
	"crypto/tls"
	"encoding/json"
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
	connectTimeout  = 10 * time.Second // after which a member counts as switched off
	maxMissedProbes = 3                // in a row, after which a learner has no leader
)

// peerStatus is the result of a probe of a peer port.
type peerStatus struct {
	allowed bool   // the peer accepts this member's key
	cluster string // id
	epoch   int64  // -1: the peer runs a release that does not report it
	key     string // fingerprint

	members []membership.Member // of its cluster; none unless allowed
}

// probe requests the status of a peer port.
func (c *company) probe(ctx context.Context, peerURL string, timeout time.Duration) (peerStatus, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, peerURL+"/members", nil)
	if err != nil {
		return peerStatus{}, err
	}
	response, err := c.round.RoundTrip(request)
	if err != nil {
		return peerStatus{}, err
	}
	defer response.Body.Close()
	if response.TLS == nil {
		return peerStatus{}, fmt.Errorf("%s is no peer URL", peerURL)
	}
	out := peerStatus{
		allowed: response.StatusCode == http.StatusOK, cluster: response.Header.Get(clusterHeader),
		key: fingerprint(response.TLS.PeerCertificates[0].RawSubjectPublicKeyInfo),
	}
	if out.epoch, err = strconv.ParseInt(response.Header.Get(epochHeader), 10, 64); err != nil {
		out.epoch = -1
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	if err == nil && out.allowed {
		err = json.Unmarshal(body, &out.members)
	}
	return out, err
}

// answers reports whether a member of this cluster responds promptly at a peer URL.
func (s *Store) answers(ctx context.Context, peerURL string) bool {
	status, err := s.company.probe(ctx, peerURL, peerTimeout)
	return err == nil && status.allowed && status.cluster == s.etcd.Server.Cluster().ID().String()
}

// runs reports whether a member may be running, for decisions that are safe only if it is not. The kernel accepts
// connections however slow the process is, so a member is absent only if the connection fails, or a stranger has its
// address. The error says that it runs and did not respond.
func (c *company) runs(ctx context.Context, peerURL string) (status peerStatus, runs bool, err error) {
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
	if stranger := (*tls.CertificateVerificationError)(nil); errors.As(err, &stranger) {
		return status, false, nil
	}
	return status, true, err
}

// supersedes reports whether a member has continued the site in another cluster, as it does after [Config.Survive] or a
// restore. Both raise the epoch. A release that reports none is believed, unless its cluster has a member called self:
// then that is an earlier cluster of the site, as on a machine that was put back from an image.
func (p peerStatus) supersedes(m *membership.Member, self, cluster string, epoch int64) bool {
	if key := publishedKey(m); p.cluster == "" || p.cluster == cluster || key != "" && key != p.key {
		return false
	}
	earlier := slices.ContainsFunc(p.members, func(other membership.Member) bool { return other.Name == self })
	return p.epoch > epoch || p.epoch < 0 && !earlier
}

// checkPeers probes the other members. It returns [ErrLeft], now and at every later start, if one of them has continued
// the site without this one. A voter with a quorum would otherwise accept writes beside it: etcd ignores other
// clusters.
func (s *Store) checkPeers(ctx context.Context, found look, timeout time.Duration) error {
	server, c := s.etcd.Server, s.company
	if !s.refreshEpoch(ctx) {
		return nil // the next check may read it
	}
	cluster, members := server.Cluster().ID().String(), server.Cluster().Members()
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
			status, err := c.probe(ctx, m.PeerURLs[0], timeout)
			if err == nil && status.supersedes(m, server.Cfg.Name, cluster, c.port.epoch.Load()) {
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
	return errors.Join(superseded(by), found.amend(func(r *record) { r.Superseded = by }))
}

// refreshEpoch reads the epoch for the peer port, and reports whether it could. The engine of a removed member stops by
// itself, and a read of its closed database would panic; it waits for attached functions first.
func (s *Store) refreshEpoch(ctx context.Context) bool {
	read := make(chan bool, 1)
	s.etcd.Server.GoAttach(func() {
		active, _, err := s.readActive(ctx, clientv3.WithSerializable())
		if active != nil {
			s.company.port.epoch.Store(active.Epoch)
		}
		read <- err == nil
	})
	select {
	case ok := <-read:
		return ok
	case <-s.etcd.Server.StoppingNotify():
		return false
	}
}

// leader returns the id of the leader, or 0. A superseded member has none. In etcd a learner starts no election, and so
// never notices that its leader is gone; here it does by its probes.
func (s *Store) leader() types.ID {
	if c := s.company; c != nil && (s.standby || c.superseded.Load() || c.missed.Load() >= maxMissedProbes) {
		return 0
	}
	return s.etcd.Server.Leader()
}

func superseded(by string) error {
	return fmt.Errorf("%w: the controller at %s has continued the site without this one", ErrLeft, by)
}
