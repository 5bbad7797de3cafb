package site

import (
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// TestVMOperatorThroughHub gives a contractor one VM of one of two sites, which they reach only through a real hub.
func TestVMOperatorThroughHub(t *testing.T) {
	hubDir := filepath.Join(t.TempDir(), "hub")
	address := linuxtest.Port(t)
	fleet, err := hubtest.New(hubDir, "https://"+address)
	if err != nil {
		t.Fatal(err)
	}
	fleet.Timing = fleetTiming()
	running := api.ReleaseRef{Name: "edge", Version: "1.0"}
	linked, err := fleet.NewSite(t.Context(), "shop", "shops", running)
	if err != nil {
		t.Fatal(err)
	}
	s := newShop(t, linked.Authority)
	s.log = slog.New(slog.DiscardHandler)
	s.hubDir = hubDir
	s.hubAddress = address
	s.startHub()
	other, err := fleet.NewSite(s.ctx, "mill", "shops", running)
	s.must(err)
	// The site's operators follow its membership, as in package control.
	calls, err := linked.Serve(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.update(func(tx *store.Tx) { s.trust.SetFleetOperators(tx, store.Actor{}, linked.Record().Operators()) })
		s.server.Handler().ServeHTTP(w, r)
	}))
	s.must(err)
	defer calls.Close()
	for _, site := range []*hubtest.Site{linked, other} {
		site.Start()
		defer site.Stop()
	}
	login := "hub login https://" + address + " --fleet " + fleet.Charter.Charter.Fleet
	s.as("carl")
	key := strings.Fields(s.run("operator key"))[0]
	s.as("ann")
	text, err := trust.EncodeKey(fleet.Admin)
	s.must(err)
	s.write("ann/roost/operator.key", string(text))
	s.run(login)
	s.until("vm list --site hub:shop", "payroll")
	s.until("fleet show mill", "connected")

	s.run("! fleet person add carl --vm till --key "+key, "want SITE/VM")
	s.run("! fleet person add carl --vm shop/tll --key "+key, "no such VM")
	s.run("! fleet person add carl --role admin --all-groups --until "+s.inDays(2)+" --key "+key, "cannot have an end")
	s.run("fleet person add carl --vm shop/till --until "+s.inDays(2)+" --key "+key, "shop/till", s.inDays(3))
	s.run("fleet person add carl --until "+s.inDays(4), "vm-operator", "shop/till", s.inDays(5))
	s.run("fleet person add bob --role reader --all-groups --key "+fleet.Charter.Charter.HubKey, "shop/till")

	s.as("carl")
	s.run(login)
	s.hides(s.run("vm list --site shop", "till"), "payroll")
	s.run("vm restart till --site shop", "has restarted")
	s.run("! vm stop payroll --site shop", "not one of your VMs")
	s.run("! fleet sites", "limited to the VMs shop/till", "roost vm list --site shop")
	s.hides(s.run("fleet person list"), "bob")
	existing := s.run("! vm list --site mill", "limited to the VMs shop/till")
	if missing := s.run("! vm list --site nothing"); existing != missing {
		t.Errorf("the hub reveals another site: %s", existing)
	}
	s.checkCallsOfVMOperator()

	s.skipped.Store(int64(6 * 24 * time.Hour)) // the hub still connects
	s.run("! vm list --site shop", "your access ended", "roost fleet person add carl --until")
	s.as("ann")
	s.run("fleet audit -o json", "carl is vm-operator of till ("+tillID+") until", "listSites")
}

// checkCallsOfVMOperator checks what the hub gives carl besides the API of the site.
func (s *shop) checkCallsOfVMOperator() {
	login, err := hubclient.Load()
	s.must(err)
	text, err := os.ReadFile(filepath.Join(s.dir, "carl/roost/operator.key"))
	s.must(err)
	key, err := trust.ParseKey(text)
	s.must(err)
	hub, _, err := hubclient.Connect(s.ctx, login, key, hubclient.Route(s.ctx))
	s.must(err)
	defer hub.Close()
	shown, err := hubclient.Get[api.FleetSite](s.ctx, hub, hubclient.SitePath("shop"))
	if err != nil || shown.Report != nil || shown.Releases != nil || login.Documents.People != nil {
		s.t.Errorf("the hub shows %+v, %v, and the people %v", shown, err, login.Documents.People)
	}
	own, err := hub.Site(s.ctx, "shop")
	s.must(err)
	for _, target := range api.CallTargets() {
		conn, err := own.Call(s.ctx, target)
		if err == nil {
			conn.Close()
		}
		if api.Denied.In(err) == (target == "api") {
			s.t.Errorf("a call to %s: %v", target, err)
		}
	}
}
