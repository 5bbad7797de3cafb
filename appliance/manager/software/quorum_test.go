package software

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// TestRollbackKeepsQuorum rolls back two of three voters, one right after the other.
func TestRollbackKeepsQuorum(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c1"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		for _, id := range []string{"a", "b", "c"} {
			store.Hosts().Put(tx, &api.Host{
				ID: id, Name: id, Phase: api.InService, Personality: "controller",
				Software: api.Software{Fallback: &api.Release{Declaration: images.Declare(nil)}},
			})
			store.Votes().PutAs(tx, id, &api.Member{Schema: 1, Host: id, State: api.Voter})
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	m := New(Config{Store: s})
	by := store.Actor{Name: "operator/ann"}
	if _, err := m.Rollback(t.Context(), by, "a", false); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Rollback(t.Context(), by, "b", false); !api.Conflict.In(err) {
		t.Errorf("while another voter rolls back: %v", err)
	}
	if _, err := m.Rollback(t.Context(), by, "b", true); err != nil {
		t.Errorf("forced: %v", err)
	}
}

// TestUpdateWaitsForRequestedRestart: a voter whose store still answers may go down at any moment.
func TestUpdateWaitsForRequestedRestart(t *testing.T) {
	hosts := map[string]*api.Host{
		"a": {ID: "a", Name: "a", Personality: "controller"},
		"w": {ID: "w", Name: "w", Personality: "worker", HostStatus: api.HostStatus{Restart: &api.Restart{}}},
	}
	c := Controllers{Votes: map[string]bool{"a": true, "b": true, "w": true}}
	if why := c.restartBlocker(hosts["a"], hosts); !strings.Contains(why, "witness w, which is about to restart") {
		t.Errorf("the update waits for %q", why)
	}
}
