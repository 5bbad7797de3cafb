package store

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"roost/images/filesystem"
	"roost/images/sleep"
)

// The history grows to one and a half times these limits, and is then compacted down to them. It counts as memory,
// because etcd maps its database: a busy cluster adds 2.5 MB a minute on every controller.
const (
	// historyAge is that of Kubernetes, whose clients expect a revision to expire within ten minutes.
	historyAge = 5 * time.Minute
	// tightHistoryAge applies when the guest's share is almost used up, so that deleting objects soon frees space.
	tightHistoryAge = 30 * time.Second
	// inheritedAge applies to the history from before the start, which frequent restarts would otherwise keep forever.
	inheritedAge = time.Minute
	// historyBytes keeps a client that rewrites large objects in a loop from filling the store. It also bounds what a
	// watcher that has fallen behind loads into memory.
	historyBytes = 64 << 20

	compactInterval = 5 * time.Second // pause between checks; the history is never shorter
)

// compactor decides when to compact the history. etcd's own knows only its age.
type compactor struct {
	samples []sample // oldest first
	used    int64    // bytes at the last sample
	grown   int64    // sum of all increases of used
	settled bool     // the inherited history has expired
}

type sample struct {
	at       time.Time
	revision int64
	grown    int64
}

// next records the state of the store, and returns the revision to compact to, or 0.
func (c *compactor) next(now time.Time, revision int64, u Usage) int64 {
	c.grown += max(0, u.Bytes-c.used)
	c.used = u.Bytes
	c.samples = append(c.samples, sample{now, revision, c.grown})
	if !c.settled && now.Sub(c.samples[0].at) >= inheritedAge {
		c.settled = true
		return c.samples[0].revision
	}
	age := historyAge
	size := min(historyBytes, u.Share/5)
	if u.Bytes > u.Share/10*9 {
		age = tightHistoryAge
	}
	if oldest := c.samples[0]; now.Sub(oldest.at) < age*3/2 && c.grown-oldest.grown < size*3/2 {
		return 0
	}
	for len(c.samples) > 2 && (now.Sub(c.samples[1].at) >= age || c.grown-c.samples[0].grown > size) {
		c.samples = c.samples[1:]
	}
	return c.samples[0].revision
}

// compactHistory compacts the history whenever this member is the leader, until ctx ends.
func (s *Store) compactHistory(ctx context.Context) {
	var c compactor
	step := func(ctx context.Context) error {
		u, err := s.Usage(ctx)
		if err != nil {
			return err
		}
		if revision := c.next(time.Now(), s.etcd.Server.KV().Rev(), u); revision > 0 && s.isLeader() {
			if _, err := s.client.Compact(ctx, revision); err != nil && !errors.Is(err, rpctypes.ErrCompacted) {
				return err
			}
		}
		if s.peers == nil { // otherwise the peer monitor does that
			return s.defragIfNeeded(ctx)
		}
		return nil
	}
	s.repeat(ctx, "cannot compact the store", step)
}

// announceCompactions keeps the compacted revision in a key, until ctx ends. The API server of Kubernetes watches it,
// and would otherwise serve compacted revisions from its cache. Every gateway does this: the leader may have none.
func (s *Store) announceCompactions(ctx context.Context, key string) {
	s.repeat(ctx, "cannot announce a compaction of the store", func(ctx context.Context) error {
		response, err := s.vault.kv.Get(ctx, key, clientv3.WithSerializable())
		if err != nil {
			return err
		}
		var announced, modified int64
		for _, kv := range response.Kvs {
			announced, _ = strconv.ParseInt(string(kv.Value), 10, 64) // anything else is replaced
			modified = kv.ModRevision
		}
		if compacted := s.compacted(); compacted > announced && s.leader() != 0 {
			_, err = s.client.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", modified)).
				Then(clientv3.OpPut(key, strconv.FormatInt(compacted, 10))).Commit()
		}
		return err
	})
}

// repeat calls step now and at every compactInterval, until ctx ends or etcd stops. It logs failures with a message.
func (s *Store) repeat(ctx context.Context, message string, step func(context.Context) error) {
	for {
		err := whileOpen(ctx, s.etcd.Server, step)
		if ctx.Err() != nil || errors.Is(err, rpctypes.ErrStopped) {
			return
		}
		if err != nil {
			s.log.Warn(message, "error", err)
		}
		if !sleep.Aligned(ctx, compactInterval) {
			return
		}
	}
}

// defragIfNeeded defragments the database if it is near its limit and has many free pages. A member of an earlier
// release makes the cluster reject writes while its file is over the limit, and it may have copied this one.
func (s *Store) defragIfNeeded(ctx context.Context) error {
	data := s.etcd.Server.Backend()
	size := data.Size()
	used := data.SizeInUse()
	if size < (Usage{Share: s.defaultShare}).Limit()*3/4 { // spares the read below
		return nil
	}
	u, err := s.Usage(ctx)
	if err == nil && (size >= u.Limit()*3/4 && used <= size/2 || size >= u.Limit() && used <= size/8*7) {
		err = s.defrag()
	}
	return err
}

// defrag rewrites the database, unless the disk has no room for the copy. Each attempt would block the member and fill
// the disk, and etcd exits if it then cannot write its log.
func (s *Store) defrag() error {
	const segment = 64 << 20 // of the log
	_, free, err := filesystem.Space(s.etcd.Server.Cfg.DataDir)
	if err != nil {
		return fmt.Errorf("cannot determine the free disk space: %w", err)
	}
	if need := s.bytesInUse()/8*9 + segment; free < need {
		return fmt.Errorf("a copy of the database needs %d MiB of free disk space", need>>20)
	}
	return s.etcd.Server.Backend().Defrag()
}
