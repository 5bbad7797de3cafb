package quorum

import (
	"errors"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestWitness has a site of two controllers get a witness, and then a third controller, which takes its vote.
func TestWitness(t *testing.T) {
	t.Parallel()
	all := newControllers(t, "a", "b", "w", "c")
	a := all[0]
	b := all[1]
	w := all[2]
	c := all[3]
	w.config.Host = ""
	w.config.URL = ""
	w.config.Unlock = nil
	w.config.Witness = true
	if err := a.open(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, c := range all {
			if c.store != nil {
				c.store.Close()
			}
		}
	})
	change(t, a.store, func(tx *store.Tx) {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab"})
		for _, host := range []string{"a", "b", "c"} {
			store.Hosts().Put(tx, &api.Host{Schema: 1, ID: host, Name: "host-" + host, Personality: "controller"})
		}
		store.Hosts().Put(tx, &api.Host{Schema: 1, ID: "w", Name: "host-w", Personality: "witness"})
	})
	a.join(t, a)
	b.join(t, a)
	a.refuses = api.Conflict.Errorf("update host-b first")
	place, err := a.votes.Join(t.Context(), "w", &api.MemberRequest{Schema: 2}, w.address)
	if _, err := a.votes.Join(t.Context(), "w", &api.MemberRequest{Schema: 1}, w.address); !api.Invalid.In(err) {
		t.Errorf("a witness that asks as a controller: %v", err)
	}
	if place != nil || err != nil {
		t.Errorf("before the records can be encrypted: %v, %v", place, err)
	}
	status := settle(t, a, "host-a voter, host-b learner, host-w ")
	said := status.Members[2]
	if !said.Witness || said.URL != "" || !strings.Contains(said.Reason, "update host-b first") {
		t.Errorf("it waits as %+v", said)
	}
	if !status.Fragile || !strings.Contains(status.Reason, "until the witness has joined") {
		t.Errorf("while the witness waits: %+v", status)
	}
	a.refuses = nil
	settle(t, a, "host-a voter, host-b learner, host-w invited")
	w.join(t, a)
	status = settle(t, a, "host-a voter, host-b voter, host-w voter")
	if status.Fragile {
		t.Errorf("with a witness: %+v", status)
	}
	change(t, a.store, func(tx *store.Tx) {
		if serving := Serving(tx); len(serving) != 2 {
			t.Errorf("the API is served by %+v", serving)
		}
	})
	c.join(t, a)
	settle(t, a, "host-a voter, host-b voter, host-c voter")
	if err := <-w.store.Failed(); !errors.Is(err, store.ErrNotMember) {
		t.Errorf("the witness says %v", err)
	}
}
