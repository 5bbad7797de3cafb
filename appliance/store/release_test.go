package store_test

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
)

func TestReleaseFor(t *testing.T) {
	s := open(t, t.TempDir())
	defer s.Close()
	update(t, s, func(tx *store.Tx) {
		expect := func(when, architecture string, want images.Digest) {
			if got := store.ReleaseFor(tx, architecture); got != want {
				t.Errorf("%s, a machine with %s gets %q, want %q", when, architecture, got, want)
			}
		}
		store.Sites().Put(tx, &api.Site{Name: "shop", Current: "x-1"})
		store.Releases().Put(tx, &store.Release{Digest: "x-1"})
		expect("without a release for it", "arm64", "x-1")
		for i, digest := range []images.Digest{"arm-1", "arm-2"} {
			arrived := tx.Now().Add(time.Duration(i) * time.Hour)
			store.Releases().Put(tx, &store.Release{Digest: digest, Architecture: "arm64", Arrived: arrived})
		}
		expect("as the first of its kind", "arm64", "arm-2")
		h := &api.Host{ID: "a", Name: "a", Phase: api.InService}
		h.Software.Running = &api.Release{Digest: "arm-1"}
		store.Hosts().Put(tx, h)
		expect("beside a host of its kind", "arm64", "arm-1")
		expect("beside a host of another kind", "amd64", "x-1")
		store.SetCurrent(tx, "arm-2")
		expect("with a current release for it", "arm64", "arm-2")
		expect("with a current release for another kind", "amd64", "x-1")
	})
}
