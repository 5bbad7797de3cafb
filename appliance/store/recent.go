package store

import (
	"context"
	"time"
)

// trusted is how long a majority's word that this member leads is taken to hold. A member that has heard of its leader
// votes for no other during one election timeout, which is twice as long.
const trusted = 500 * time.Millisecond

// confirmation is a read that a majority is asked to vouch for.
type confirmation struct {
	asked time.Time // before the others were
	held  *claim
	index uint64 // of the last entry of the engine's log that was committed before

	answered chan struct{} // closed when the fields below are set
	given    bool
	head     head
}

// Recent is View for requests that every host makes every few seconds. View asks the other members each time whether
// this one still leads. Recent takes their last answer, if that is a moment old and nothing was committed since. It
// sees every update that this controller has acknowledged. It relies on the rate of clocks, which View does not, so
// what f decides must be harmless if it comes half a second late.
func (s *Store) Recent(ctx context.Context, f func(tx *Tx) error) error {
	now := confirmation{asked: time.Now(), held: s.claim.Load(), index: s.etcd.Server.CommittedIndex()}
	if now.held == nil || !s.leads() || s.etcd.Server.Term() != now.held.term {
		return s.View(ctx, f)
	}
	if last := s.confirmed.Load(); last.holds(&now) && last.await(ctx) {
		return s.open(ctx, last.head).run(f)
	}
	now.answered = make(chan struct{})
	s.confirmed.Store(&now) // hosts report together, and one of them asks for all
	tx, err := s.begin(ctx)
	if now.given = err == nil; now.given {
		now.head = tx.head
	}
	close(now.answered)
	return view(tx, err, f)
}

// await reports whether the majority has given its word.
func (c *confirmation) await(ctx context.Context) bool {
	select {
	case <-c.answered:
		return c.given
	case <-ctx.Done():
		return false
	}
}

// holds may be called without a confirmation.
func (c *confirmation) holds(now *confirmation) bool {
	return c != nil && c.held == now.held && c.index == now.index && now.asked.Sub(c.asked) < trusted
}
