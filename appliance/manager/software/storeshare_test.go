package software

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// TestRollbackWithRaisedShare refuses a release whose store has a fixed quota, until the share is the default again.
func TestRollbackWithRaisedShare(t *testing.T) {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	m := New(Config{Store: s, Depot: &memoryDepot{}})
	for i, step := range []struct {
		share    int64
		fallback *images.Declaration
		refused  bool
	}{{1 << 30, nil, true}, {1 << 30, images.Declare(nil), false}, {0, nil, false}} {
		if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
			tx.SetRaisedShare(step.share)
			store.Hosts().Put(tx, &api.Host{
				ID: "c", Name: "c", Phase: api.InService, Personality: "controller",
				Software: api.Software{Running: &api.Release{}, Fallback: &api.Release{Declaration: step.fallback}},
			})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		_, err := m.Rollback(t.Context(), store.Actor{Name: "operator/ann"}, "c", true)
		if (err != nil) != step.refused || step.refused && !strings.Contains(err.Error(), "kubernetes.storeShare") {
			t.Errorf("step %d: %v", i, err)
		}
	}
}
