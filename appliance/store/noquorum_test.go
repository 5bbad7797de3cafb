package store

import (
	"testing"

	"roost/appliance/api"
)

// TestUnreadIsNotMissing gives up the history while a transaction reads it. Who takes a record that cannot be read
// for a missing one would tell a host that it is none of the site.
func TestUnreadIsNotMissing(t *testing.T) {
	t.Parallel()
	s := mustOpen(t, Config{Dir: t.TempDir(), Name: "controller"})
	defer s.Close()
	if _, err := s.Update(t.Context(),
		func(tx *Tx) error { Hosts().Put(tx, &api.Host{ID: "a"}); return nil }); err != nil {
		t.Fatal(err)
	}
	find := func(tx *Tx) error {
		now, err := s.client.Put(t.Context(), "/other", "")
		if err == nil {
			_, err = s.client.Compact(t.Context(), now.Header.Revision)
		}
		if err != nil {
			t.Fatal(err)
		}
		if Hosts().Get(tx, "a") == nil {
			return api.Gone.Errorf("it is no host of this site")
		}
		return nil
	}
	_, changed := s.Update(t.Context(), find)
	for what, err := range map[string]error{"View": s.View(t.Context(), find), "Update": changed} {
		if err == nil || api.Gone.In(err) {
			t.Errorf("%s: %v", what, err)
		}
	}
}
