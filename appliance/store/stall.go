package store

import (
	"context"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"roost/appliance/api"
	"roost/images/sleep"
)

// stallTimeout is how long a leader may fail to confirm its leadership before its controller is no longer active.
const stallTimeout = 10 * time.Second

// errStalled sends clients to another controller. Even a local read may hang here.
var errStalled = api.Misdirected.Errorf("cannot serve the site here: the store of this controller hangs")

// watchStall detects a leader whose disk hangs, deactivates its controller, and transfers its leadership.
//
// If a write to the WAL hangs, etcd's Raft loop blocks, so the member reports itself as the leader long after the
// others have elected a new one. If only a commit to the database hangs, the loop keeps sending heartbeats, and nobody
// starts an election. etcd does not tell the two apart; in the first case, a switchover may follow the disk's recovery.
func (s *Store) watchStall(ctx context.Context) {
	server := s.etcd.Server
	leads := func() bool { return server.Leader() == server.MemberID() && len(s.others(false)) > 0 }
	for sleep.Aligned(ctx, stallTimeout/2) {
		confirmed := make(chan struct{})
		go func() { // a read that waits for the disk ignores its context
			defer close(confirmed)
			for leads() && !s.confirmLeader(ctx) && sleep.For(ctx, leaderPoll) {
			}
		}()
		select {
		case <-confirmed:
		case <-time.After(stallTimeout):
			s.peers.port.stalled.Store(true)
			s.claim.Store(nil) // its managers stop, and may start again only in a new epoch
			stop := background(ctx, func(ctx context.Context) {
				for wait := time.Duration(0); sleep.For(ctx, wait); { // Raft may elect this member again
					wait = leaderPoll
					if leads() && s.yield(ctx) != nil {
						wait = stallTimeout
					}
				}
			})
			<-confirmed
			_, _ = s.client.Get(ctx, guard, clientv3.WithSerializable()) // waits while the database hangs
			stop()
			s.peers.port.stalled.Store(false)
		}
	}
}

// confirmLeader reports whether a linearizable read succeeds.
func (s *Store) confirmLeader(ctx context.Context) bool {
	_, err := s.client.Get(ctx, guard)
	return err == nil
}

func (s *Store) isStalled() bool { return s.peers != nil && s.peers.port.stalled.Load() }
