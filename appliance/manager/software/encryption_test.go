package software

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

// TestControllerStaysReadable has a site encrypt its records. Its controllers do not return to a release from before
// that cannot read them, and do to one that can.
func TestControllerStaysReadable(t *testing.T) {
	as := func(key []byte) ([]byte, error) { return key, nil }
	s, err := store.Open(t.Context(), store.Config{
		Dir: t.TempDir(), Name: "c", Unlock: func(keys map[string][]byte) ([]byte, error) { return keys["c"], nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	releases := map[images.Version]api.Release{}
	depot := &memoryDepot{}
	for _, v := range []images.Version{"1", "2", "3"} {
		releases[v] = api.Release{Name: "edge", Version: v, Digest: images.Digest("v" + v)}
		depot.releases = append(depot.releases, releases[v])
	}
	m, by := New(Config{Store: s, Depot: depot}), store.Actor{Name: "operator/ann"}
	var supports []string
	runs := func(running, fallback images.Version) {
		t.Helper()
		now, before := releases[running], releases[fallback]
		if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
			for _, r := range releases {
				if store.Releases().Get(tx, string(r.Digest)) == nil {
					store.Releases().Put(tx, &store.Release{Digest: r.Digest, Name: r.Name, Version: r.Version})
				}
			}
			store.Hosts().Put(tx, &api.Host{
				ID: "c", Name: "c", Phase: api.InService, Personality: "controller",
				Software:   api.Software{Running: &now, Fallback: &before},
				HostStatus: api.HostStatus{PublicKey: []byte("key"), Supports: supports},
			})
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		if err := m.Tidy(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	older := &api.Update{Release: api.Release{Version: "1"}, Force: true, DryRun: true}

	runs("2", "1")
	if _, err := m.Start(t.Context(), by, older); err != nil {
		t.Errorf("while every release reads the records: %v", err)
	}
	if err := s.EnableEncryption(t.Context(), map[string]func([]byte) ([]byte, error){"c": as}); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Start(t.Context(), by, older); !api.Conflict.In(err) {
		t.Errorf("an update to the release from before: %v", err)
	}
	if _, err := m.Rollback(t.Context(), by, "c", false); !api.Conflict.In(err) {
		t.Errorf("a return to the release from before: %v", err)
	}
	runs("3", "2")
	if _, err := m.Rollback(t.Context(), by, "c", false); err != nil {
		t.Errorf("a return to a release that reads them: %v", err)
	}

	supports = []string{api.EncryptedKubernetes}
	runs("3", "2")
	readers := map[string]func([]byte) ([]byte, error){"c": as}
	if err := s.EnableGuestEncryption(t.Context(), readers, "/kubernetes/",
		func(*store.Tx) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Rollback(t.Context(), by, "c", false); !api.Conflict.In(err) {
		t.Errorf("a return to a release that cannot read Kubernetes: %v", err)
	}
	runs("2", "3")
	if _, err := m.Rollback(t.Context(), by, "c", false); err != nil {
		t.Errorf("a return to a release that reads Kubernetes: %v", err)
	}
}
