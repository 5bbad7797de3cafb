package store

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

// withLearner opens a leader and a learner that can both read an encrypted store. stop closes the learner early.
func withLearner(t *testing.T) (leader, learner *Store, stop func()) {
	t.Helper()
	v := newVotes(t)
	a := v.config(t, "a")
	b := v.config(t, "b")
	a.Unlock = unlocks("a")
	b.Unlock = unlocks("b")
	leader = mustOpen(t, a)
	t.Cleanup(leader.Close)
	learner = join(t, leader, b)
	stop = sync.OnceFunc(learner.Close)
	t.Cleanup(stop)
	return leader, learner, stop
}

// slowDisk blocks a member's database at once for the first duration, and then for most of the time until the test
// ends. The member applies no entries while it is blocked.
func slowDisk(t *testing.T, s *Store, first time.Duration) {
	tx := s.etcd.Server.Backend().BatchTx()
	tx.LockOutsideApply()
	t.Cleanup(background(t.Context(), func(ctx context.Context) {
		defer tx.Unlock()
		for blocked := first; sleep.For(ctx, blocked); blocked = 200 * time.Millisecond {
			tx.Unlock()
			sleep.For(ctx, 100*time.Millisecond)
			tx.LockOutsideApply()
		}
	}))
}

// mustPurge encrypts the leader's copy of the store and purges its log. Other members may not have cleaned theirs yet.
func mustPurge(ctx context.Context, t *testing.T, leader *Store) {
	t.Helper()
	err := leader.EnableGuestEncryption(ctx, recipients{"a": turned, "b": turned}, "/kubernetes/")
	if err != nil && (!api.Busy.In(err) || !strings.Contains(err.Error(), "waiting for b to encrypt")) {
		t.Fatal(err)
	}
	if l, err := leader.vault.read(ctx); err != nil || l == nil || l.PurgedIndex == 0 {
		t.Fatalf("the log is not purged: %+v, %v", l, err)
	}
}

// TestEncryptionWaitsForSlowMember encrypts the store while the guest writes through a learner with a slow disk. No
// write fails, and the learner never lags by more entries than the leader keeps for it.
func TestEncryptionWaitsForSlowMember(t *testing.T) {
	t.Parallel()
	leader, learner, _ := withLearner(t)
	ctx := t.Context()
	guest := guestOf(t, learner)
	for i := range 64 { // with their padding, more entries than the leader keeps
		_, err := guest.Put(ctx, fmt.Sprint("/kubernetes/", i), strings.Repeat("x", 8*entryBytes))
		if err != nil {
			t.Fatal(err)
		}
	}
	slowDisk(t, learner, time.Second)
	defer background(ctx, func(ctx context.Context) {
		for ahead, behind := leader.etcd.Server, learner.etcd.Server; sleep.For(ctx, time.Millisecond); {
			index := ahead.AppliedIndex()
			if applied := behind.AppliedIndex(); index > applied+ahead.Cfg.SnapshotCatchUpEntries {
				t.Errorf("the leader is at entry %d, and the learner at %d", index, applied)
				return
			}
		}
	})()
	defer background(ctx, func(writing context.Context) {
		for writing.Err() == nil {
			if _, err := guest.Put(ctx, "/kubernetes/busy", "a"); err != nil {
				t.Errorf("write through the learner: %v", err)
				return
			}
		}
	})()
	mustPurge(ctx, t, leader)
}

// TestEncryptionLeavesFailedMember checks that a member that is down or hangs does not delay every burst.
func TestEncryptionLeavesFailedMember(t *testing.T) {
	t.Parallel()
	for _, failure := range []string{"down", "hanging"} {
		t.Run(failure, func(t *testing.T) {
			t.Parallel()
			leader, learner, stop := withLearner(t)
			if failure == "down" {
				stop()
			} else {
				slowDisk(t, learner, time.Hour)
			}
			ctx, cancel := context.WithTimeout(t.Context(), catchUpBudget)
			defer cancel()
			mustPurge(ctx, t, leader)
		})
	}
}

// TestThrottleBudget has a member that is in time for each burst, but too slow for the whole job.
func TestThrottleBudget(t *testing.T) {
	t.Parallel()
	leader, learner, _ := withLearner(t)
	slowDisk(t, learner, 0)
	ctx := t.Context()
	throttle := leader.newThrottle(ctx)
	throttle.budget = time.Second
	if len(throttle.peers) != 1 {
		t.Fatalf("it waits for %q", throttle.peers)
	}
	for burst := 0; len(throttle.peers) > 0; burst++ {
		if burst == 1000 {
			t.Fatal("it still waits for the learner")
		}
		if err := throttle.start(ctx, 1, func() error { return leader.proposeNoop(ctx) }); err != nil {
			t.Fatal(err)
		}
		if err := throttle.wait(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

func TestThrottleIgnoresWitness(t *testing.T) {
	t.Parallel()
	leader, _, _ := withLearner(t)
	_, err := leader.Update(t.Context(), func(tx *Tx) error {
		Votes().PutAs(tx, "b", &api.Member{Host: "b", Witness: true})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if peers := leader.newThrottle(t.Context()).peers; len(peers) > 0 {
		t.Errorf("it waits for %q", peers)
	}
}
