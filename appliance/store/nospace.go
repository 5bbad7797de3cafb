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

// commitNoSpace handles a NOSPACE error of a commit. etcd also returns that error for a transaction that it did
// commit, if the database outgrew the quota in the meantime.
func (s *Store) commitNoSpace(ctx context.Context, tx *Tx, full error) (revision int64, done bool, err error) {
	response, err := s.client.Get(ctx, guard)
	if err != nil {
		return 0, false, fmt.Errorf("cannot commit to store: %w; %w", full, err)
	}
	if len(response.Kvs) > 0 && response.Kvs[0].ModRevision > tx.guard &&
		string(response.Kvs[0].Value) == strconv.FormatInt(tx.timestamp, 10) {
		revision = response.Kvs[0].ModRevision
		done = true
		s.committed = revision
	}
	switch since := time.Since(s.full); {
	case since > compactBackoff:
		if err = s.reclaimSpace(ctx, tx.revision); err == nil {
			s.full = time.Now() // reset by the next commit that has space
		}
	case done:
	case s.peers != nil && since < 3*monitorInterval: // another member is still full; it defragments within a second
		waitOrChange(ctx, nil, monitorInterval/4)
		err = s.disarmNoSpace(ctx)
	default:
		err = full
	}
	if err != nil && !done { // if this update was committed, the next one tries again to free space
		return 0, false, fmt.Errorf("cannot commit to store: %w", err)
	}
	return revision, done, nil
}

// reclaimSpace compacts the history before a revision, defragments the database and disarms the alarm. A full etcd
// rejects all writes until that is done, even after a restart, and no operator has access to do it.
func (s *Store) reclaimSpace(ctx context.Context, revision int64) error {
	s.log.Warn("the store is full; compacting the history", "before", revision)
	_, err := s.client.Compact(ctx, revision, clientv3.WithCompactPhysical())
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
		return err
	}
	if err := s.defrag(); err != nil {
		return err
	}
	return s.disarmNoSpace(ctx)
}

// disarmNoSpace disarms etcd's NOSPACE alarms. A CORRUPT alarm remains, or the cluster would continue with the corrupt
// member.
func (s *Store) disarmNoSpace(ctx context.Context) error {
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

// reclaimForClaim frees space so that the next epoch can be claimed in a store that filled up under the previous
// controller. Updates free space too, but they need an epoch first. The caller holds s.claiming.
func (s *Store) reclaimForClaim(ctx context.Context) error {
	if time.Since(s.claimFull) < compactBackoff { // other members are still defragmenting
		return s.disarmNoSpace(ctx)
	}
	response, err := s.client.Get(ctx, guard)
	if err == nil {
		err = s.reclaimSpace(ctx, response.Header.Revision)
	}
	if err == nil {
		s.claimFull = time.Now()
	}
	return err
}
