package store

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// TestRecentSeesUpdates reads right after every update, while another reader keeps a confirmation fresh.
func TestRecentSeesUpdates(t *testing.T) {
	s := led(t, t.TempDir())
	defer s.Close()
	ctx, stop := context.WithCancel(t.Context())
	stopped := make(chan struct{})
	defer func() { stop(); <-stopped }()
	go func() {
		defer close(stopped)
		for ctx.Err() == nil && s.LeaseView(ctx, func(*Tx) error { return nil }) == nil {
		}
	}()
	for i := range 100 {
		id := fmt.Sprint("host", i)
		put(t, s, id)
		err := s.LeaseView(ctx, func(tx *Tx) error {
			if Hosts().Peek(tx, id) == nil {
				return fmt.Errorf("%s was acknowledged, and is not there", id)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// TestRecentNeedsTheOthers: a leader without them reads for a moment, and then no more.
func TestRecentNeedsTheOthers(t *testing.T) {
	t.Parallel()
	all, _ := three(t, newVotes(t))
	defer all[0].Close()
	put(t, all[0], "one")
	read := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		return all[0].LeaseView(ctx, func(*Tx) error { return nil })
	}
	err := read()
	all[1].Close()
	all[2].Close()
	if err != nil {
		t.Fatal(err)
	}
	for alone := time.Now(); ; {
		began := time.Since(alone)
		if read() != nil {
			return
		}
		if began > leaderLease {
			t.Fatalf("it reads %v after the others have left", began)
		}
	}
}

func TestConfirmationHolds(t *testing.T) {
	then := confirmation{requested: time.Now(), held: &claim{}, index: 7}
	for name, c := range map[string]struct {
		now  confirmation
		want bool
	}{
		"a moment later": {
			confirmation{requested: then.requested.Add(leaderLease / 2), held: then.held, index: 7}, true,
		},
		"too late": {
			confirmation{requested: then.requested.Add(leaderLease), held: then.held, index: 7}, false,
		},
		"after a commit":   {confirmation{requested: then.requested, held: then.held, index: 8}, false},
		"in another epoch": {confirmation{requested: then.requested, held: &claim{}, index: 7}, false},
	} {
		if got := then.validFor(&c.now); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
