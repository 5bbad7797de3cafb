package config

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestChangeKeepsQuorum configures a witness while one of the two controllers is down.
func TestChangeKeepsQuorum(t *testing.T) {
	o := newTown(t, map[string]*spec.Config{"c": {}, "w": {Vote: true, Interfaces: static(2, "10.77.0.3/24")}})
	o.update(func(tx *store.Tx) {
		store.Votes().PutAs(tx, "c", &api.Member{Host: "c", State: api.Voter})
		store.Votes().PutAs(tx, "down", &api.Member{Host: "down", State: api.Voter, UnreachableSince: time.Unix(1, 0)})
		store.Votes().PutAs(tx, "w", &api.Member{Host: "w", State: api.Voter, Witness: true})
	})
	if _, err := o.Change(t.Context(), ann, "w", o.changed("w", func(c *spec.Config) {
		c.NTP = servers("10.77.0.1")
	})); err != nil {
		t.Errorf("an unrelated change: %v", err)
	}
	for _, change := range []func(*spec.Config){
		func(c *spec.Config) { c.Interfaces = static(2, "10.77.0.4/24") },
		func(c *spec.Config) { c.Vote = false },
	} {
		want := o.changed("w", change)
		plan, err := o.Plan(t.Context(), "w", want)
		if err != nil || !strings.Contains(strings.Join(plan.Hosts[0].Warnings, "\n"), "needs --force") {
			t.Errorf("plan %+v, %v", plan, err)
		}
		if _, err := o.Change(t.Context(), ann, "w", want); !api.Conflict.In(err) {
			t.Errorf("without force: %v", err)
		}
		if _, err := o.ForceChange(t.Context(), ann, "w", want); err != nil {
			t.Errorf("forced: %v", err)
		}
	}
}
