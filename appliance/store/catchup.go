package store

import (
	"context"
	"time"
)

// awaitFirstCommit waits until a new member receives its first committed entry, and records that its data is valid
// from then on. The leader may promote it before etcd reports ready: a member that starts from a snapshot misses the
// response to its own publish request, and retries after seven seconds. A restart in that window must not mistake a
// voter's data for an incomplete copy.
func (s *Store) awaitFirstCommit(ctx context.Context, disk *diskState, peer *Peer, engine string) error {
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
	disk.meta = &diskMetadata{
		Schema: 1, Cluster: server.Cluster().ID().String(), Member: server.MemberID().String(),
		Created: s.now().UTC().Truncate(time.Second), Engine: engine, Others: peer.Join,
	}
	return disk.write(*disk.meta)
}
