package store

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
)

// TestStalledLeaderIsNotActive holds the locks of the leader's database, as a commit to a hung disk does.
func TestStalledLeaderIsNotActive(t *testing.T) {
	t.Parallel()
	all, _ := three(t, newVotes(t))
	for _, s := range all {
		defer s.Close()
	}
	s, epochs := all[0], make(chan int64, 16)
	ctx, cancel := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	tasks.Go(func() {
		s.Lead(ctx, func(ctx context.Context, a Active) { epochs <- a.Epoch; <-ctx.Done(); epochs <- 0 })
	})
	first, database := <-epochs, s.etcd.Server.Backend().BatchTx()
	database.LockOutsideApply()
	_, err := all[1].client.Put(ctx, "/other", "")
	reads := s.etcd.Server.Backend().ReadTx().(sync.Locker)
	reads.Lock()
	stop := background(ctx, func(ctx context.Context) { s.watchStall(ctx, 200*time.Millisecond) })
	<-epochs
	if refusal := s.CheckLeader(ctx); err != nil || !api.Misdirected.In(refusal) {
		t.Errorf("a stalled leader responds with %v; the write: %v", refusal, err)
	}
	unlock := sync.OnceFunc(func() { reads.Unlock(); database.Unlock() })
	defer unlock()
	until(t, func() error {
		if !slices.ContainsFunc(all[1:], (*Store).IsLeader) {
			return api.Busy.Errorf("no other member has become the leader")
		}
		return nil
	})
	if err := s.LocalView(ctx, func(*Tx) error { return nil }); !api.Misdirected.In(err) {
		t.Errorf("a local read of a stalled member returns %v", err)
	}
	unlock()
	stop()
	until(t, func() error {
		for _, other := range all[1:] {
			if other.IsLeader() {
				return other.Handover(ctx, "a")
			}
		}
		if !s.IsLeader() {
			return api.Busy.Errorf("there is no leader")
		}
		return nil
	})
	if next := <-epochs; next <= first {
		t.Errorf("after epoch %d, it continues in epoch %d", first, next)
	}
}
