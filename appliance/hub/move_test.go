package hub_test

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/fleet"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubtest"
)

// membershipIn returns a site's membership in the fleet of a fixture, whose hub does not have the admission yet.
func membershipIn(f *fixture, s *hubtest.Site) *api.FleetMembership {
	want := &api.FleetMembership{Fleet: f.Charter.Charter.Fleet, Documents: f.Charter.Documents}
	want.Allow = api.HubPermissions()
	want.Documents.Admission = must(f.admin.SignAdmission(charter.Content[api.Admission](s.Admission),
		api.DocumentVersion{}))
	return want
}

func awaitMoveProblem(t *testing.T, s *hubtest.Site, want string) {
	t.Helper()
	await(t, "problem of the move", func() (string, bool) {
		problem := must(s.Manager.Membership(t.Context())).MoveProblem
		return problem, strings.Contains(problem, want)
	})
}

// TestMoveWaits keeps a site in its fleet while a setting is on trial, and while the next hub only responds.
func TestMoveWaits(t *testing.T) {
	t.Parallel()
	from, to := startHub(t, ""), startHub(t, "")
	site := from.sites("shops", 1)[0]
	awaitLinked(t, site, true)
	site.With(func(s *hubtest.State) { s.Holding = true })
	edit(site, setDNS)
	want := membershipIn(to, site)
	must(site.Manager.Move(t.Context(), fleet.Actor{}, want))
	awaitMoveProblem(t, site, "dns is still on trial")
	site.With(func(s *hubtest.State) { s.Holding = false })
	awaitMoveProblem(t, site, "no admission")
	if r := site.Record(); r.Fleet == want.Fleet || r.Operators()[0].Key != from.Charter.Charter.Admins[0].Key {
		t.Fatal("the site has moved to a hub that refuses it")
	}
	check(t, to.admin.SendAdmission(t.Context(), want.Documents.Admission))
	from.awaitSites("state=silent", 1)
	await(t, "move", func() (any, bool) { r := site.Record(); return r, r.Fleet == want.Fleet && r.Move == nil })
	to.awaitSites("state=connected", 1)
}

func TestMoveRefusals(t *testing.T) {
	t.Parallel()
	from, to := startHub(t, ""), startHub(t, "")
	site, other := from.site("shop", "shops"), from.site("other", "shops")
	offline, unsigned := membershipIn(to, site), membershipIn(to, site)
	offline.Offline, unsigned.Documents.Admission = true, site.Admission
	for text, want := range map[string]*api.FleetMembership{
		"already in this fleet": membershipIn(from, site), "for another site": membershipIn(to, other),
		"needs a link": offline, "belongs to another fleet": unsigned, "no admission": {},
	} {
		if _, err := site.Manager.Move(t.Context(), fleet.Actor{}, want); err == nil ||
			!strings.Contains(err.Error(), text) || site.Record().Move != nil {
			t.Errorf("got %v, want %q", err, text)
		}
	}
}
