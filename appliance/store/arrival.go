package store

import (
	"context"
	"time"
)

// arrive waits until a new member hears of its first committed entry, and records that its data count from then on.
// The leader may give it a vote before its engine is ready: one that begins with a snapshot misses the answer to its
// own announcement, and repeats it seven seconds later. A start in that time must not take a voter's data for half
// a copy.
func (s *Store) arrive(ctx context.Context, found *look, peer *Peer, engine string) error {
	server := s.etcd.Server
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for server.CommittedIndex() == 0 {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		case <-server.StopNotify():
			return errRemoved
		case err := <-s.etcd.Err():
			return err
		}
	}
	found.record = &record{
		Schema: 1, Cluster: server.Cluster().ID().String(), Member: server.MemberID().String(),
		Founded: s.now().UTC().Truncate(time.Second), Engine: engine, Others: peer.Join,
	}
	return found.write(*found.record)
}
