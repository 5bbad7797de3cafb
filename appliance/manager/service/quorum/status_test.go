package quorum

import (
	"errors"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

func TestFragileWithOneVoter(t *testing.T) {
	members := []store.Member{{Reachable: true}}
	for _, want := range []string{"has one controller", "the other is a learner", "2 learners is pending"} {
		if is, reason := fragile(members, false); !is || !strings.Contains(reason, want) {
			t.Errorf("%d members: got %t, %q; want %q", len(members), is, reason, want)
		}
		members = append(members, store.Member{Learner: true, Reachable: true})
	}
}

// TestStatusAgreesWithQuorumCheck follows the hint of a refused request: it waits until the status shows a voter again,
// which is before the next reconcile, and repeats the request.
func TestStatusAgreesWithQuorumCheck(t *testing.T) {
	t.Parallel()
	all := newSite(t, "a", "b", "c")
	a, c := all[0], all[2]
	restartB := func() error {
		return a.store.View(t.Context(), func(tx *store.Tx) error {
			return store.Hosts().Get(tx, "b").CheckQuorum("restart", store.Hosts().Scan(tx), store.Votes().Scan(tx))
		})
	}
	c.store.Close()
	settle(t, a, "host-a voter, host-b voter, host-c voter")
	if err := restartB(); !api.Conflict.In(err) {
		t.Fatalf("while host-c is down: got %v, want a conflict", err)
	}
	if err := c.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	await(t, func() error {
		status, err := a.votes.Status(t.Context())
		if err == nil && status.Fragile {
			return errors.New(status.Reason)
		}
		return err
	})
	if err := restartB(); err != nil {
		t.Errorf("after the status has shown all voters: %v", err)
	}
}
