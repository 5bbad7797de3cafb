package quorum

import (
	"strings"
	"testing"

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
