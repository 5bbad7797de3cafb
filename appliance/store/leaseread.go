package store

import (
	"context"
	"time"
)

// leaderLease is how long a quorum's confirmation of leadership remains valid. A member that has received a heartbeat
// from its leader votes for no other candidate for one election timeout, which is at least twice as long.
const leaderLease = 500 * time.Millisecond

// confirmation is a linearizable read, which confirms leadership with a quorum.
type confirmation struct {
	requested time.Time // taken before the request was sent
	held      *claim
	index     uint64 // Raft commit index before the request

	done chan struct{} // closed when the fields below are set
	ok   bool
	head head
}

// LeaseView is like [Store.View], but uses a lease-based read. It is for requests that every host makes every few
// seconds, and for loops that run every second. View confirms leadership with a quorum on every call. LeaseView reuses
// the last confirmation if it is within the lease and nothing was committed since.
//
// It sees every update that this controller has acknowledged. Unlike View it relies on the rate of clocks, so a
// decision of f must be harmless if it is half a second stale.
func (s *Store) LeaseView(ctx context.Context, f func(tx *Tx) error) error {
	now := confirmation{requested: time.Now(), held: s.claim.Load(), index: s.etcd.Server.CommittedIndex()}
	if now.held == nil || !s.isLeader() || s.etcd.Server.Term() != now.held.term {
		return s.View(ctx, f)
	}
	if last := s.confirmed.Load(); last.validFor(&now) && last.await(ctx) {
		return s.open(ctx, last.head).run(f)
	}
	now.done = make(chan struct{})
	s.confirmed.Store(&now) // hosts report at the same time, and share one confirmation
	tx, err := s.begin(ctx)
	now.ok = err == nil
	if now.ok {
		now.head = tx.head
	}
	close(now.done)
	return view(tx, err, f)
}

// await waits for the result, and reports whether the quorum confirmed leadership.
func (c *confirmation) await(ctx context.Context) bool {
	select {
	case <-c.done:
		return c.ok
	case <-ctx.Done():
		return false
	}
}

// validFor reports whether c can be reused for the read now. The receiver may be nil.
func (c *confirmation) validFor(now *confirmation) bool {
	return c != nil && c.held == now.held && c.index == now.index && now.requested.Sub(c.requested) < leaderLease
}
