package host

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestRequestsKeepQuorum has two controllers and a witness. The store of b is down, while its daemon reports.
func TestRequestsKeepQuorum(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c1"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		for id, personality := range map[string]api.Personality{"a": "controller", "b": "controller", "w": "witness"} {
			store.Hosts().Put(tx, &api.Host{
				Schema: 1, ID: id, Name: id, Personality: personality, Phase: api.InService,
				HostStatus: api.HostStatus{Availability: api.Available, Stop: &api.RestartImpact{}},
			})
			vote := &api.Member{Schema: 1, Host: id, State: api.Voter, Witness: id == "w"}
			if id == "b" {
				vote.UnreachableSince = noon
			}
			store.Votes().PutAs(tx, id, vote)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	m := New(Config{Store: s})
	by := store.Actor{Name: "operator/ada"}
	for _, id := range []string{"a", "w"} {
		_, restart := m.Restart(t.Context(), by, id, &api.Restart{Now: true}, false)
		_, shutdown := m.Shutdown(t.Context(), by, id, &api.AdminRequest{})
		for _, err := range []error{restart, shutdown} {
			if !api.Conflict.In(err) || !strings.Contains(err.Error(), "lose its quorum") {
				t.Errorf("host %s: %v", id, err)
			}
		}
	}
	if _, err := m.Restart(t.Context(), by, "b", &api.Restart{}, false); err != nil {
		t.Errorf("the host whose store is down: %v", err)
	}
	if h, err := m.Restart(t.Context(), by, "w", &api.Restart{}, true); err != nil || h.Restart == nil {
		t.Errorf("forced: %v", err)
	}
}
