package hub_test

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/fleet"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/appliance/trust"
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
	from := startHub(t, "")
	to := startHub(t, "")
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

// TestMoveNeedsItsAdmission keeps a site in its fleet if the next hub has only an earlier entry, and after a join.
func TestMoveNeedsItsAdmission(t *testing.T) {
	t.Parallel()
	from := startHub(t, "")
	to := startHub(t, "")
	site := from.sites("shops", 1)[0]
	want := membershipIn(to, site)
	present := site.Record().FleetMembership
	check(t, to.admin.SendAdmission(t.Context(), want.Documents.Admission))
	earlier := charter.Content[api.Admission](want.Documents.Admission)
	want.Documents.Admission = must(to.admin.SignAdmission(earlier, earlier.Version))
	must(site.Manager.Move(t.Context(), fleet.Actor{}, want))
	await(t, "refusal or move", func() (any, bool) {
		m := must(site.Manager.Membership(t.Context()))
		return m, m.MovingTo == "" || strings.Contains(m.MoveProblem, "earlier admission")
	})
	if site.Record().Fleet != present.Fleet {
		t.Fatal("the site has moved without its admission")
	}
	must(site.Manager.Join(t.Context(), fleet.Actor{}, &present))
	if site.Record().Move != nil {
		t.Error("a join has not canceled the move")
	}
}

// TestMoveInterrupted cuts the power of a site while its trial is connected to the next hub. After a reported success,
// the operator would remove the site from the only fleet that it has.
func TestMoveInterrupted(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	from := startHub(t, "")
	to := startHub(t, "")
	mover := api.Person{Name: "cat", Key: trust.ShowKey(&to.Admin.PublicKey), Role: "admin"}
	check(t, from.admin.Publish(t.Context(), from.admin.Fleet, []api.Person{mover}))
	write(t, must(client.KeyPath()), string(must(trust.EncodeKey(to.Admin))))
	check(t, hubclient.LoginOf(from.admin.Fleet).Save())

	site := &shop{Site: from.site("shop", "shops")}
	site.Route.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != from.address {
			return nil, errors.New("no route to host")
		}
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	defer site.serveAPI().Close()
	site.Start()
	from.awaitSites("state=connected", 1)

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	ended := make(chan error, 1)
	go func() {
		_, err := runRoost(ctx, "site", "join", "--site", "hub:shop", "--yes", "--wait",
			"--move-to", "https://"+to.address, "--fleet", to.Charter.Charter.Fleet)
		ended <- err
	}()
	to.awaitSites("name=shop", 1)
	site.Stop()
	trial := to.asSite(site.Site)
	check(t, trial.Do(ctx, http.MethodPut, "/v1/link/report", api.FleetReport{}, nil))
	stream := must(trial.Stream(ctx, http.MethodGet, "/v1/link/desired?instance=trial", nil))
	defer stream.Close()
	go func() { // the command has seen the link once it places a call
		defer interrupt()
		lines := json.NewDecoder(stream)
		for d := (api.Desired{}); len(d.Calls) == 0 && lines.Decode(&d) == nil; {
		}
	}()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, although the site is in its former fleet", err)
	}
}

func TestMoveRefusals(t *testing.T) {
	t.Parallel()
	from := startHub(t, "")
	to := startHub(t, "")
	site := from.site("shop", "shops")
	other := from.site("other", "shops")
	offline := membershipIn(to, site)
	unsigned := membershipIn(to, site)
	offline.Offline = true
	unsigned.Documents.Admission = site.Admission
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
