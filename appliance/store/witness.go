package store

import (
	"context"
	"errors"
	"strconv"

	"roost/appliance/api"
)

// witnesses returns the set of members that are witnesses, by name.
func (s *Store) witnesses(ctx context.Context) map[string]bool {
	out := map[string]bool{}
	if s.witness {
		return out // a site has one witness, so the others are controllers
	}
	err := s.LocalView(ctx, func(tx *Tx) error {
		for _, v := range Votes().List(tx) {
			out[v.Host] = v.Witness
		}
		return nil
	})
	if err != nil {
		s.log.Warn("cannot determine which members of the store are controllers", "error", err)
	}
	return out
}

// YieldLeadership transfers leadership to a controller whenever this witness is the leader, until ctx ends. Raft may
// elect any voter, and no controller is active while a witness is the leader.
func (s *Store) YieldLeadership(ctx context.Context) {
	for ctx.Err() == nil {
		changed := s.etcd.Server.LeaderChangedNotify()
		wait := leaderWait
		if s.isLeader() {
			wait = leaderPoll
			if err := s.yield(ctx); err != nil && ctx.Err() == nil {
				s.log.Warn("the witness is the leader and cannot transfer leadership yet", "error", err)
			}
		}
		waitOrChange(ctx, changed, wait)
	}
}

// yield transfers leadership to the first voter that responds and is not stalled. A witness is usually elected because
// a controller is down.
func (s *Store) yield(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.peers.peer.electionTimeout())
	defer cancel()
	server := s.etcd.Server
	others := server.Cluster().Members()
	found := make(chan uint64, len(others))
	for _, m := range others {
		if m.ID != server.MemberID() && !m.IsLearner && len(m.PeerURLs) > 0 {
			go func() {
				if reachable, stalled := s.reachable(ctx, m.PeerURLs[0]); reachable && !stalled {
					found <- uint64(m.ID)
				}
			}()
		}
	}
	select {
	case to := <-found:
		if err := server.MoveLeader(ctx, uint64(server.MemberID()), to); err != nil {
			return api.Busy.Errorf("member %s does not take over: %v", strconv.FormatUint(to, 16), err)
		}
		return nil
	case <-ctx.Done():
		return errors.New("no controller is reachable")
	}
}
