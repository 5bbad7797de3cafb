package store

import (
	"context"
	"sync"
)

// awaitQuorum waits until etcd accepts writes on a member that has data. While the other voters are missing, it runs
// config.Standby, and waits for it before returning.
func (s *Store) awaitQuorum(ctx context.Context, disk diskState, config Config) error {
	if config.Standby == nil || len(s.others(false)) == 0 || s.peers == nil {
		return s.ready(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	var left error
	var group sync.WaitGroup
	group.Go(func() {
		left = s.standBy(ctx, disk, config)
		if left != nil {
			cancel()
		}
	})
	err := s.ready(ctx)
	cancel()
	group.Wait()
	if left != nil {
		return left
	}
	return err
}

// standBy returns nil when ctx ends, or an error if the data must not be served.
//
// At a restart, etcd applies its committed log and serves serializable reads without a leader. The store that Standby
// gets never reports a leader, even if etcd has one, because the checks of [Open] have not run yet.
func (s *Store) standBy(ctx context.Context, disk diskState, config Config) error {
	server := s.etcd.Server
	for waitOrChange(ctx, nil, leaderWait) && server.Leader() != 0 { // it has quorum and is catching up
	}
	if ctx.Err() != nil {
		return nil
	}
	cluster := server.Cluster().ID().String()
	member := server.MemberID().String()
	if err := disk.recordIdentity(s.now(), cluster, member, s.format); err != nil {
		return err
	}
	local := &Store{etcd: s.etcd, peers: s.peers, now: s.now, log: s.log, host: s.host, url: s.url, standby: true}
	local.defaultShare = s.defaultShare
	local.connect(config.Unlock)
	defer local.client.Close()
	err := local.checkPeers(ctx, disk, 3*peerTimeout)
	if err != nil || ctx.Err() != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	group.Go(func() { config.Standby(ctx, local) })
	// etcd stops by itself on a removed member. It closes its database only after attached functions return.
	server.GoAttach(func() {
		select {
		case <-server.StoppingNotify():
			cancel()
		case <-ctx.Done():
		}
		group.Wait()
	})
	for err == nil && waitOrChange(ctx, nil, monitorInterval) {
		err = local.checkPeers(ctx, disk, peerTimeout)
	}
	cancel()
	group.Wait()
	return err
}
