package store

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/images/sleep"
)

// withLearner opens a leader and a learner that can both read an encrypted store.
func withLearner(t *testing.T) (leader, learner *Store) {
	t.Helper()
	v := newVotes(t)
	a, b := v.config(t, "a"), v.config(t, "b")
	a.Unlock, b.Unlock = unlocks("a"), unlocks("b")
	leader = mustOpen(t, a)
	learner = join(t, leader, b)
	t.Cleanup(func() { learner.Close(); leader.Close() })
	return leader, learner
}

// blockDatabase keeps a member from applying entries until ctx ends, as a hanging disk does.
func blockDatabase(ctx context.Context, s *Store) {
	tx := s.etcd.Server.Backend().BatchTx()
	tx.LockOutsideApply()
	defer tx.Unlock()
	<-ctx.Done()
}

func encryptGuestOf(ctx context.Context, s *Store) error {
	return s.EnableGuestEncryption(ctx, recipients{"a": turned, "b": turned}, "/kubernetes/",
		func(*Tx) error { return nil })
}

// TestEncryptionWaitsForSlowMember encrypts the store while the guest writes through a learner with a slow disk. No
// write fails, and the learner never lags by more entries than the leader keeps for it.
func TestEncryptionWaitsForSlowMember(t *testing.T) {
	t.Parallel()
	leader, learner := withLearner(t)
	ctx, guest := t.Context(), guestOf(t, learner)
	for i := range 20 { // with their padding, more entries than the leader keeps
		if _, err := leader.vault.kv.Put(ctx, fmt.Sprint("/kubernetes/", i), strings.Repeat("x", 1<<20)); err != nil {
			t.Fatal(err)
		}
	}
	defer background(ctx, func(ctx context.Context) {
		for sleep.For(ctx, 50*time.Millisecond) {
			slow, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
			blockDatabase(slow, learner)
			cancel()
		}
	})()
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
	until(t, func() error { return encryptGuestOf(ctx, leader) })
}

// TestEncryptionLeavesFailedMember checks that a member that is down or hangs delays the encryption by one timeout at
// most. The leader finishes its part, and reports that the other controller has not.
func TestEncryptionLeavesFailedMember(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(context.Context, *Store){
		"down":    func(_ context.Context, s *Store) { s.peers.port.close() },
		"hanging": blockDatabase,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			leader, learner := withLearner(t)
			defer background(t.Context(), func(ctx context.Context) { fail(ctx, learner) })()
			ctx, cancel := context.WithTimeout(t.Context(), 12*catchUpTimeout) // there are 24 bursts
			defer cancel()
			if err := encryptGuestOf(ctx, leader); !api.Busy.In(err) || ctx.Err() != nil {
				t.Fatalf("got %v", err)
			}
			if l, err := leader.vault.read(ctx); err != nil || l.PurgedIndex == 0 {
				t.Errorf("the log is not purged: %+v, %v", l, err)
			}
		})
	}
}
