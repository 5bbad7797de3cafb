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
	s := all[0]
	epochs := make(chan int64, 16)
	ctx, cancel := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	tasks.Go(func() {
		s.Lead(ctx, func(ctx context.Context, a Active) { epochs <- a.Epoch; <-ctx.Done(); epochs <- 0 })
	})
	first := <-epochs
	database := s.etcd.Server.Backend().BatchTx()
	database.LockOutsideApply()
	_, err := all[1].client.Put(ctx, "/other", "")
	reads := s.etcd.Server.Backend().ReadTx().(sync.Locker)
	reads.Lock()
	<-epochs
	if refusal := s.CheckLeader(ctx); err != nil || !api.Misdirected.In(refusal) {
		t.Errorf("a stalled leader responds with %v; the write: %v", refusal, err)
	}
	unlock := sync.OnceFunc(func() { reads.Unlock(); database.Unlock() })
	defer unlock()
	awaitOther := func(term uint64) (leader *Store) {
		until(t, func() error {
			i := slices.IndexFunc(all[1:], func(o *Store) bool { return o.etcd.Server.Term() >= term && o.IsLeader() })
			if i < 0 {
				return api.Busy.Errorf("no other member has become the leader in term %d", term)
			}
			leader = all[1+i]
			return nil
		})
		return leader
	}
	leader := awaitOther(0)
	if reachable, stalled := leader.reachable(ctx, s.peers.peer.URL); !reachable || !stalled {
		t.Errorf("the new leader finds the stalled member reachable: %t, and stalled: %t", reachable, stalled)
	}
	// An election may return the leadership. MoveLeader polls: the stalled member's call needs time to see that it has
	// succeeded, and has no event for that, while ours can miss the stalled member's term.
	time.Sleep(time.Second)
	server := leader.etcd.Server
	term := server.Term()
	stop := background(ctx, func(ctx context.Context) {
		_ = server.MoveLeader(ctx, uint64(server.MemberID()), uint64(s.etcd.Server.MemberID()))
	})
	awaitOther(term + 2)
	stop()
	if err := s.LocalView(ctx, func(*Tx) error { return nil }); !api.Misdirected.In(err) {
		t.Errorf("a local read of a stalled member returns %v", err)
	}
	unlock()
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
