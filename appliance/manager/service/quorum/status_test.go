package quorum

import (
	"fmt"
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

// TestStatusAgreesWithQuorumCheck makes a request as soon as the status shows the loss or the return of a voter, which
// is before the next reconcile.
func TestStatusAgreesWithQuorumCheck(t *testing.T) {
	t.Parallel()
	all := newSite(t, "a", "b", "c")
	a := all[0]
	c := all[2]
	restartB := func() error {
		return a.store.View(t.Context(), func(tx *store.Tx) error {
			return store.Hosts().Get(tx, "b").CheckQuorum("restart", store.Hosts().Scan(tx), store.Votes().Scan(tx))
		})
	}
	awaitStatus := func(fragile bool) {
		await(t, func() error {
			status, err := a.votes.Status(t.Context())
			if err == nil && status.Fragile != fragile {
				return fmt.Errorf("got %+v, want fragile %t", status, fragile)
			}
			return err
		})
	}
	c.store.Close()
	awaitStatus(true)
	if err := restartB(); !api.Conflict.In(err) {
		t.Fatalf("while host-c is down: got %v, want a conflict", err)
	}
	if err := c.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	awaitStatus(false)
	if err := restartB(); err != nil {
		t.Errorf("after the status has shown all voters: %v", err)
	}
}
