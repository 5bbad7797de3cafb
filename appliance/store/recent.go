package store

import (
	"context"
	"time"
)

// trusted is how long a majority's word that this member leads is taken to hold. A member that has heard of its leader
// votes for no other during one election timeout, which is twice as long.
const trusted = 500 * time.Millisecond

// confirmation is a read that a majority has vouched for.
type confirmation struct {
	asked time.Time // before the others were
	held  *claim
	index uint64 // of the last entry of the engine's log that was committed before
	head  head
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
	if last := s.confirmed.Load(); last.holds(&now) {
		return s.open(ctx, last.head).run(f)
	}
	tx, err := s.begin(ctx)
	if err != nil {
		return err
	}
	now.head = tx.head
	s.confirmed.Store(&now)
	return tx.run(f)
}

// holds may be called without a confirmation.
func (c *confirmation) holds(now *confirmation) bool {
	return c != nil && c.held == now.held && c.index == now.index && now.asked.Sub(c.asked) < trusted
}
