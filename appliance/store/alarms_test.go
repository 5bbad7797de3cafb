package store_test

import (
	"fmt"
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

func settle(t *testing.T, s *store.Store, source, root string, wrong ...api.Condition) (changed bool) {
	t.Helper()
	_, err := s.Update(t.Context(), func(tx *store.Tx) error {
		changed = tx.Reconcile(source, root, wrong)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return changed
}

func alarms(t *testing.T, s *store.Store) (out []string) {
	t.Helper()
	err := s.View(t.Context(), func(tx *store.Tx) error {
		for _, a := range store.Alarms().List(tx) {
			out = append(out, a.Kind+" "+a.Entity)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(out)
	return out
}

// TestSettleKeepsToItsSourceAndRoot settles one host after the other: what is not said any more goes, and nothing else.
func TestSettleKeepsToItsSourceAndRoot(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	full := func(host string) api.Condition {
		return api.Condition{Kind: "filesystem-full", Entity: "host/" + host + "/filesystem/var", Severity: api.Major}
	}
	offline := api.Condition{Kind: "host-offline", Entity: "host/a", Severity: api.Major}
	settle(t, s, "host/a", "host/a", full("a"))
	settle(t, s, "host/b", "host/b", full("b"))
	settle(t, s, "records", "host/a", offline)
	if settle(t, s, "records", "host/a", offline) {
		t.Error("it writes although nothing changed")
	}
	settle(t, s, "host/a", "host/a")
	want := []string{"filesystem-full host/b/filesystem/var", "host-offline host/a"}
	if got := alarms(t, s); !slices.Equal(got, want) {
		t.Errorf("alarms are %v, want %v", got, want)
	}
}

// TestFlood lets one source say more than a site can show.
func TestFlood(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	var all []api.Condition
	for i := range 5000 {
		all = append(all, api.Condition{Kind: "custom", Entity: fmt.Sprintf("host/a/job/%d", i), Severity: api.Minor})
	}
	settle(t, s, "host/a", "host/a", all...)
	if n := len(alarms(t, s)); n != 400 {
		t.Errorf("%d alarms are kept, want 400", n)
	}
	if settle(t, s, "host/a", "host/a", all...) {
		t.Error("it writes although nothing changed")
	}
}
