package store

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/images/sleep"
)

const (
	catchUpTimeout = 5 * time.Second // time for one burst, after which a member no longer holds up the job
	catchUpBudget  = time.Minute     // time for all bursts: the job runs in one reconcile, which the watchdog limits
	catchUpPoll    = 10 * time.Millisecond
)

// throttle proposes the entries of a bulk job in bursts, and lets the other members apply each burst. A commit waits
// only for the logs of a quorum, so a learner or a slow voter would otherwise fall behind. It then rejects writes, or
// gets a snapshot, which closes its connections: the writes in flight through it time out after seven seconds.
type throttle struct {
	store   *Store
	peers   []string      // peer URLs of the controllers that have kept up so far
	budget  time.Duration // remainder of catchUpBudget
	burst   errgroup.Group
	entries uint64 // entries in the burst
}

// newThrottle returns a throttle for one job. It ignores a witness, which has no clients and may have a slow link.
func (s *Store) newThrottle(ctx context.Context) *throttle {
	t := &throttle{store: s, budget: catchUpBudget}
	witnesses := s.witnesses(ctx)
	for _, learners := range []bool{false, true} {
		for name, peerURL := range s.others(learners) {
			if !witnesses[name] {
				t.peers = append(t.peers, peerURL)
			}
		}
	}
	return t
}

// start runs propose, which appends this many entries to the log, in a goroutine. If the burst is full, it first waits
// for that one, and returns its error. Otherwise the caller must call wait.
func (t *throttle) start(ctx context.Context, entries uint64, propose func() error) error {
	if t.entries+entries > t.store.etcd.Server.Cfg.SnapshotCatchUpEntries/2 { // the rest is for other writers
		if err := t.wait(ctx); err != nil {
			return err
		}
	}
	t.entries += entries
	t.burst.Go(propose)
	return nil
}

// wait waits until the burst is committed and the other members have applied it.
func (t *throttle) wait(ctx context.Context) error {
	if err := t.burst.Wait(); err != nil || t.entries == 0 {
		return err
	}
	t.entries = 0
	index := t.store.etcd.Server.AppliedIndex()
	t.peers = slices.DeleteFunc(t.peers, func(peerURL string) bool { return !t.catchesUp(ctx, peerURL, index) })
	return ctx.Err()
}

// catchesUp waits until a member has applied an index. It returns false if the member is down, is too slow, or does not
// report its index.
func (t *throttle) catchesUp(ctx context.Context, peerURL string, index uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, min(catchUpTimeout, t.budget))
	defer cancel()
	defer func(start time.Time) { t.budget -= time.Since(start) }(time.Now())
	for {
		status, err := t.store.peers.probe(ctx, peerURL, catchUpTimeout)
		switch {
		case err != nil || status.applied == 0:
			return false
		case status.applied >= index:
			return true
		case !sleep.For(ctx, catchUpPoll):
			return false
		}
	}
}
