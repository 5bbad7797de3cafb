package hub_test

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/hubtest"
	"roost/images/delta/deltatest"
	"roost/images/release/releasetest"
)

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}

// TestFullDisk reserves more than any disk has.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	f.stop()
	f.config.Reserve = 1 << 60
	f.start()
	f.awaitAlarm("hub-disk-low")
	f.signIn(f.admin).open("GET", "/alarms", 200, "disk is nearly full")
	_, push := f.depot().Publish(t.Context(), deltatest.New(t, "2.0", 1).Publication(t, releasetest.Key(t)))
	for _, err := range []error{push, f.upload(site, newBackup(t, site, 1))} {
		if err == nil || !strings.Contains(err.Error(), "disk is nearly full") {
			t.Errorf("got %v", err)
		}
	}
	check(t, f.admin.Do(t.Context(), http.MethodDelete, "/v1/releases/edge:1.0", nil, nil))
}

// TestRemovedBackups removes two sites 20 days apart, and waits another 11 days.
func TestRemovedBackups(t *testing.T) {
	t.Parallel()
	const day = int64(24 * time.Hour)
	f := startHub(t, "")
	sites := []*hubtest.Site{f.site("early", "shops"), f.site("late", "shops"), f.site("member", "shops")}
	for _, s := range sites {
		check(t, f.upload(s, newBackup(t, s, 1)))
	}
	check(t, f.admin.Do(t.Context(), http.MethodDelete, "/v1/sites/early", nil, nil))
	f.ahead.Add(20 * day)
	check(t, f.admin.Do(t.Context(), http.MethodDelete, "/v1/sites/late", nil, nil))
	f.ahead.Add(11 * day)
	deleted := func(i int) bool { return isMissing(filepath.Join(f.config.Dir, "backups", sites[i].ID)) }
	await(t, "deletion", func() (any, bool) { return nil, deleted(0) })
	f.stop()
	if deleted(1) || deleted(2) {
		t.Errorf("deleted those of the late site: %v; of the member: %v", deleted(1), deleted(2))
	}
}

// TestDeltaAfterFailure blocks the directory for deltas during the first attempt.
func TestDeltaAfterFailure(t *testing.T) {
	t.Parallel()
	f := newFixture(t, "")
	scratch := filepath.Join(f.config.Dir, "delta.tmp")
	check(t, os.MkdirAll(filepath.Join(scratch, "roost-delta1"), 0o700))
	f.start()
	if !isMissing(scratch) {
		t.Fatal("the files of a killed hub remain")
	}
	check(t, os.WriteFile(scratch, nil, 0o600))
	base := deltatest.New(t, "1.0", 1).Publish(t, f.depot(), releasetest.Key(t))
	target := deltatest.New(t, "2.0", 1).Publish(t, f.depot(), releasetest.Key(t))
	f.first = api.ReleaseRef{Digest: base.Manifest.Digest, Name: "edge", Version: "1.0"}
	site := f.sites("shops", 1)[0]
	site.With(func(s *hubtest.State) { s.Closed = true })
	f.update("2.0")
	await(t, "download", func() (any, bool) { return nil, len(site.State().Depot) > 0 })
	if must(target.HasDelta(t.Context(), f.first.Digest)) {
		t.Fatal("the first attempt has not failed")
	}
	check(t, os.Remove(scratch))
	f.ahead.Add(int64(11 * time.Minute))
	c := f.asSite(site)
	request := api.DeltaRequest{Release: target.Manifest.Digest, Base: f.first.Digest}
	await(t, "delta", func() (error, bool) {
		err := c.Do(t.Context(), http.MethodPost, "/v1/link/deltas", request, nil)
		return err, err == nil && must(target.HasDelta(t.Context(), f.first.Digest))
	})
}

// TestRemoveRelease removes the release that a site runs, but not that of an open campaign.
func TestRemoveRelease(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	f.sites("shops", 1)[0].With(func(s *hubtest.State) { s.Closed = true })
	next := f.push("2.0")
	f.update("2.0")
	remove := func(name string) error {
		return f.admin.Do(t.Context(), http.MethodDelete, "/v1/releases/"+name, nil, nil)
	}
	if err := remove("edge:2.0"); !api.Conflict.In(err) {
		t.Errorf("the release of a campaign: %v", err)
	}
	check(t, remove("edge:1.0"))
	if err := remove("edge:1.0"); !api.NotFound.In(err) {
		t.Errorf("a removed release: %v", err)
	}
	f.stop()
	f.start()
	if left := get[api.HubPage[api.HubRelease]](f, "/v1/releases").Items; len(left) != 1 || left[0].ReleaseRef != next {
		t.Errorf("the depot has %+v", left)
	}
	found := get[api.PackageSearch](f, "/v1/packages?q=openssl")
	if len(found.Matches) != 1 || len(found.Matches[0].Running) != 1 {
		t.Errorf("the search misses the site that runs the removed release: %+v", found)
	}
}
