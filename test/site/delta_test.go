package site

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/delta/deltatest"
	"roost/images/depot"
)

// TestUpdateByDelta follows releases from the operator's depot over the site to a host's slot.
func TestUpdateByDelta(t *testing.T) {
	t.Parallel()
	s := newRefusing(t)
	s.saveContext()
	source := filepath.Join(s.dir, "operator")
	similar := func(version images.Version) *depot.Release {
		return s.shelve(s.realWithRoot(version, deltatest.New(t, version, 1).Parts[images.KindRoot], nil))
	}
	// update reports whether the host downloaded a part in full.
	update := func(r *depot.Release) (full bool) {
		t.Helper()
		var downloaded atomic.Bool
		s.worker.road.set(func(q *http.Request, _ *http.Response) {
			if slices.ContainsFunc(images.Kinds(), func(kind images.Kind) bool {
				return strings.HasSuffix(q.URL.Path, string(r.Manifest.Parts[kind].Digest))
			}) {
				downloaded.Store(true)
			}
		})
		if err := s.begin(r.Manifest.Digest); err != nil {
			t.Fatal(err)
		}
		s.settled(api.Done)
		if left, _ := os.ReadDir(s.worker.deltas()); len(left) > 0 {
			t.Errorf("the host kept %v", left)
		}
		return downloaded.Load()
	}

	two := similar("2.0")
	s.expects([]string{`cannot use rate "1M"`}, "release", "push", source, "--limit-rate", "1M")
	if out, ok := s.roost("release", "push", source); !ok || !strings.Contains(out, "Sending the full image") {
		t.Fatalf("unrelated release: %s", out)
	}
	if !update(two) {
		t.Error("the host used a delta that does not exist")
	}

	config, err := s.admin.SiteConfig(s.ctx, 0)
	if err != nil {
		t.Fatal(err)
	}
	config.Updates = &spec.Updates{Rate: "fast"}
	_, err = s.admin.ConfigureSite(s.ctx, config)
	says(t, err, `cannot use rate "fast"`)
	config.Updates.Rate = "800Mbit"
	if _, err := s.admin.ConfigureSite(s.ctx, config); err != nil {
		t.Fatal(err)
	}
	three := similar("3.0")
	out, ok := s.roost("release", "push", source, "--limit-rate", "1Gbit")
	if !ok || !strings.Contains(out, "Making a delta from edge 2.0") || !strings.Contains(out, "and saved 9") {
		t.Fatalf("similar release: %s", out)
	}
	if update(three) || s.worker.road.rate.Load() != 100e6 {
		t.Errorf("the host downloaded a full part, or its limit was %d", s.worker.road.rate.Load())
	}

	// The host runs from its other slot now, and the delta arrives in a file.
	four := similar("4.0")
	file := "archive:" + filepath.Join(s.dir, "stick")
	s.expects([]string{"--from must name another release"}, "release", "delta", source, "--from", "4.0")
	s.expects(nil, "release", "delta", source, "--from", "3.0", file)
	s.expects([]string{"only a delta from edge 3.0"}, "release", "copy", file, filepath.Join(s.dir, "x"))
	s.expects(nil, "update", "start", file, "--dry-run")
	s.expects([]string{"without --full"}, "update", "start", file, "--dry-run", "--full")
	similar("4.1")
	later := "archive:" + filepath.Join(s.dir, "later")
	s.expects(nil, "release", "delta", source, "--from", "4.0", later)
	noBase := []string{"only a delta from edge 4.0", "not in the site's depot"}
	s.expects(noBase, "update", "start", later, "--dry-run")
	s.expects(noBase, "release", "push", later)
	s.expects(nil, "release", "push", file)
	if update(four) {
		t.Error("the host downloaded a full part")
	}

	// A delta is prepared in another depot, which does not have its base.
	five := similar("5.0")
	other := filepath.Join(s.dir, "other")
	s.expects(nil, "release", "delta", source, "--from", "4.0", other)
	if out, ok := s.roost("release", "push", other); !ok || !strings.Contains(out, "and saved") {
		t.Fatalf("prepared delta: %s", out)
	}
	if update(five) {
		t.Error("the host downloaded a full part")
	}

	// The site has no delta from the host's release, and makes it.
	six := similar("6.0")
	s.expects(nil, "release", "push", source, "--full")
	if update(six) {
		t.Error("the host downloaded a full part")
	}
}
