package store

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// commitFull goes on after the engine has said that it is full. It says so of a transaction that it has committed, too,
// when its data grew meanwhile.
func (s *Store) commitFull(ctx context.Context, tx *Tx, full error) (revision int64, done bool, err error) {
	answer, err := s.client.Get(ctx, guard)
	if err != nil {
		return 0, false, fmt.Errorf("cannot commit to store: %w; %w", full, err)
	}
	if len(answer.Kvs) > 0 && answer.Kvs[0].ModRevision > tx.guard &&
		string(answer.Kvs[0].Value) == strconv.FormatInt(tx.moment, 10) {
		revision, done = answer.Kvs[0].ModRevision, true
		s.committed = revision
	}
	switch since := time.Since(s.full); {
	case since > fullPause:
		if err = s.makeRoom(ctx, tx.revision); err == nil {
			s.full = time.Now() // until it is seen to have helped
		}
	case done:
	case s.company != nil && since < 3*mindEvery: // another member is still full, and tidies within a second
		pause(ctx, nil, mindEvery/4)
		err = s.disarmFull(ctx)
	default:
		err = full
	}
	if err != nil && !done { // otherwise the next one tries again to make room
		return 0, false, fmt.Errorf("cannot commit to store: %w", err)
	}
	return revision, done, nil
}

// makeRoom gives up the history before a revision and the room that it had. A full engine takes no write, also
// after a restart, until somebody does so; and there is nobody else who could.
func (s *Store) makeRoom(ctx context.Context, revision int64) error {
	s.log.Warn("the store is full; its history is given up", "before", revision)
	_, err := s.client.Compact(ctx, revision, clientv3.WithCompactPhysical())
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return err
	}
	if err := s.etcd.Server.Backend().Defrag(); err != nil {
		return err
	}
	return s.disarmFull(ctx)
}

// disarmFull lets the engine write again after it ran full. An alarm that a member is corrupt stands: the others would
// go on with it.
func (s *Store) disarmFull(ctx context.Context) error {
	alarms, err := s.client.AlarmList(ctx)
	if err != nil {
		return err
	}
	for _, a := range alarms.Alarms {
		if a.Alarm != etcdserverpb.AlarmType_NOSPACE {
			continue
		}
		if _, err := s.client.AlarmDisarm(ctx, (*clientv3.AlarmMember)(a)); err != nil {
			return err
		}
	}
	return nil
}

// roomForClaim lets a store that ran full under the controller before take the next epoch. Updates make room, but
// none gets that far without an epoch. The caller holds s.claiming.
func (s *Store) roomForClaim(ctx context.Context) error {
	if time.Since(s.claimFull) < fullPause { // other members make their room meanwhile
		return s.disarmFull(ctx)
	}
	answer, err := s.client.Get(ctx, guard)
	if err == nil {
		err = s.makeRoom(ctx, answer.Header.Revision)
	}
	if err == nil {
		s.claimFull = time.Now()
	}
	return err
}
