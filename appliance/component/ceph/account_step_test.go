package ceph

import (
	"context"
	"testing"

	"roost/appliance/api"
)

// TestAccountStep checks that the failure of a host, which changes the placement, causes no requests for accounts.
func TestAccountStep(t *testing.T) {
	b := &userKeeper{history: &history{}}
	for _, c := range []struct {
		event                string
		revision, generation int64
		user                 string
		coordinates, applies bool
	}{
		{"the first run", 1, 0, "ann", true, true},
		{"a failure", 2, 0, "ann", true, false},
		{"another operator", 3, 0, "ben", true, true},
		{"a rebuild of the monitors", 4, 1, "ben", true, true},
		{"another coordinator", 5, 1, "ben", false, false},
		{"its return", 6, 1, "ben", true, true},
	} {
		b.Coordinates = c.coordinates
		b.Placement = &api.Placement{
			Revision: c.revision, Generation: c.generation,
			Accounts: &api.Accounts{Users: []api.Account{{User: c.user}}},
		}
		applied := false
		for _, step := range b.accountStep("operators", func(context.Context) error { applied = true; return nil }) {
			if step.Check(t.Context()) != nil && step.Apply(t.Context()) != nil {
				t.Fatal("the step fails")
			}
		}
		if applied != c.applies {
			t.Errorf("after %s, it is applied: %t", c.event, applied)
		}
	}
}
