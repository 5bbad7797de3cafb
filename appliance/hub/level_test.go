package hub_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/hub/hubtest"
	"roost/images"
	"roost/images/depot/depottest"
	"roost/images/imagestest"
	"roost/images/release/releasetest"
)

func (f *fixture) pushDeclared(version images.Version, d *images.Declaration) api.ReleaseRef {
	f.t.Helper()
	document := imagestest.Release("edge", version)
	document.Declaration = d
	r := must(f.depot().Publish(f.t.Context(), depottest.Publication(f.t, document, releasetest.Key(f.t))))
	return api.ReleaseRef{Digest: r.Manifest.Digest, Name: "edge", Version: version}
}

// TestOutdatedSite has a site with a release before 0.4 beside a current one. It follows the campaign after another
// one has given it an image of 0.4.
func TestOutdatedSite(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	outdated := f.pushDeclared("1.1", &images.Declaration{Features: []string{"placement"}})
	f.pushDeclared("1.2", &images.Declaration{Features: images.Declare(nil).Features})
	target := f.push("2.0")
	old := f.site("old", "shops")
	old.With(func(s *hubtest.State) { s.Running = outdated })
	old.Start()
	f.awaitSites("version=1.1", 1)
	message := images.ErrSkippedRelease.Error()
	f.roost("! campaign start 2.0", "site old cannot be updated: "+message)

	current := f.site("new", "shops")
	current.Start()
	f.awaitSites("version="+string(f.first.Version), 1)
	f.roost("campaign start 2.0 --dry-run", "1 skipped", message)
	f.roost("campaign start 2.0 --soak 1s", message)
	f.awaitState(api.Done)
	if a := f.awaitAlarm("site-behind"); a.Site != old.Name || !strings.Contains(a.Text, message) {
		t.Errorf("got %+v", a)
	}
	if s := old.State(); len(s.Depot) > 0 || len(s.Updates) > 0 {
		t.Fatalf("the site has the releases %v, and the updates %v", s.Depot, s.Updates)
	}
	f.roost("campaign start 1.2 --soak 1s")
	await(t, "both updates", func() (any, bool) {
		s := old.State()
		return s.Running, s.Running == target && len(s.Updates) == 2
	})
}

// TestOutdatedSiteBesideOtherRecipe gives a site its image of 0.4, although this release has built the image of another
// recipe with the same version.
func TestOutdatedSiteBesideOtherRecipe(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	outdated := f.pushDeclared("1.1", &images.Declaration{Features: []string{"placement"}})
	target := f.pushDeclared("1.2", &images.Declaration{Features: images.Declare(nil).Features})
	other := imagestest.Release("gateway", "1.2")
	other.Declaration = images.Declare(nil)
	must(f.depot().Publish(t.Context(), depottest.Publication(t, other, releasetest.Key(t))))
	old := f.site("old", "shops")
	old.With(func(s *hubtest.State) { s.Running = outdated })
	old.Start()
	f.awaitSites("version=1.1", 1)
	f.roost("campaign start 1.2 --soak 1s")
	await(t, "the update", func() (any, bool) {
		s := old.State()
		return s.Running, s.Running == target
	})
}

// TestOutdatedLatecomer has a site that first reports after the campaign, as release 0.3 does. The hub has never had
// its release.
func TestOutdatedLatecomer(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	f.sites("shops", 1)
	f.push("2.0")
	f.update("2.0")
	f.awaitState(api.Done)
	old := f.site("old", "shops")
	var report api.FleetReport
	check(t, json.Unmarshal(must(old.Manager.Report(t.Context())), &report))
	report.SealingKey = nil
	report.SealedURLs = false
	report.Hosts[0].Running.Digest = images.DigestOf([]byte("unknown"))
	check(t, f.asSite(old).Do(t.Context(), http.MethodPut, "/v1/link/report", report, nil))
	f.awaitStep(old, api.TaskSkipped)
	f.roost("campaign status --sites", images.ErrSkippedRelease.Error())
}
