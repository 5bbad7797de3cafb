package store

import (
	"context"
	"sync"
)

// awaitQuorum waits until the engine of a member with data takes writes. While the other voters are missing it runs
// Standby of the config, which has returned when it does.
func (s *Store) awaitQuorum(ctx context.Context, found look, config Config) error {
	if config.Standby == nil || len(s.others(false)) == 0 || s.company == nil {
		return s.ready(ctx)
	}
	ctx, cancel := context.WithCancel(ctx)
	var left error
	var group sync.WaitGroup
	group.Go(func() {
		if left = s.standBy(ctx, found, config); left != nil {
			cancel()
		}
	})
	err := s.ready(ctx)
	cancel()
	if group.Wait(); left != nil {
		return left
	}
	return err
}

// standBy returns nil when ctx ends, or earlier the reason why the data must not be served.
//
// The engine applies its committed log at a restart, and answers serializable reads, without a leader. The store that
// Standby gets never reports a leader, even when the engine has one: the checks of [Open] are still to come.
func (s *Store) standBy(ctx context.Context, found look, config Config) error {
	server := s.etcd.Server
	for pause(ctx, nil, leaderless) && server.Leader() != 0 { // it has quorum, and catches up
	}
	if ctx.Err() != nil {
		return nil
	}
	if err := found.keep(s.now(), server.Cluster().ID().String(), server.MemberID().String(), s.form); err != nil {
		return err
	}
	local := &Store{etcd: s.etcd, company: s.company, now: s.now, log: s.log, host: s.host, url: s.url, standby: true}
	local.connect(config.Unlock)
	defer local.client.Close()
	err := local.checkPeers(ctx, found, 3*peerTimeout)
	if err != nil || ctx.Err() != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	group.Go(func() { config.Standby(ctx, local) })
	// The engine of a removed member stops by itself. It closes its database only after attached functions return.
	server.GoAttach(func() {
		select {
		case <-server.StoppingNotify():
			cancel()
		case <-ctx.Done():
		}
		group.Wait()
	})
	for err == nil && pause(ctx, nil, mindEvery) {
		err = local.checkPeers(ctx, found, peerTimeout)
	}
	cancel()
	group.Wait()
	return err
}
