package store

import (
	"context"
	"errors"
	"strconv"

	"roost/appliance/api"
)

// witnesses names the members that vote and cannot read the records.
func (s *Store) witnesses(ctx context.Context) map[string]bool {
	out := map[string]bool{}
	if s.witness {
		return out // the others are controllers: a site has one witness
	}
	err := s.Recall(ctx, func(tx *Tx) error {
		for _, v := range Votes().List(tx) {
			out[v.Host] = v.Witness
		}
		return nil
	})
	if err != nil {
		s.log.Warn("cannot tell which members of the store are controllers", "error", err)
	}
	return out
}

// Yield hands over to a controller whenever this member leads, until ctx ends: the engine may elect any member that
// votes, and while a witness leads, no controller is active.
func (s *Store) Yield(ctx context.Context) {
	for ctx.Err() == nil {
		changed := s.etcd.Server.LeaderChangedNotify()
		wait := leaderless
		if s.leads() {
			wait = glance
			if err := s.yield(ctx); err != nil && ctx.Err() == nil {
				s.log.Warn("the witness leads the store, and cannot hand over yet", "error", err)
			}
		}
		pause(ctx, changed, wait)
	}
}

// yield hands over to whoever answers first: one of the others is away, or this member would not lead.
func (s *Store) yield(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	server := s.etcd.Server
	others := server.Cluster().Members()
	found := make(chan uint64, len(others))
	for _, m := range others {
		if m.ID != server.MemberID() && !m.IsLearner && len(m.PeerURLs) > 0 {
			go func() {
				if s.answers(ctx, m.PeerURLs[0]) {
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
		return errors.New("no controller answers")
	}
}
