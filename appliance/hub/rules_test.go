package hub_test

import (
	"log/slog"
	"net/http"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/console/web/webtest"
	"roost/appliance/hub/hubtest"
	"roost/appliance/hub/pages"
	"roost/appliance/spec"
)

// spiedAPI calls a hub as its admin, through a spy. Any cookie is a session.
type spiedAPI struct {
	f   *fixture
	spy *webtest.Spy
}

func (a spiedAPI) Session(r *http.Request) string { return r.Header.Get("Cookie") }

func (a spiedAPI) Caller(r *http.Request) (string, *api.Person) {
	if a.Session(r) == "" {
		return "", nil
	}
	return "fleet", &api.Person{Name: "ann", Role: "admin"}
}

func (a spiedAPI) Call(r *http.Request, method, path string, in, out any) error {
	return a.spy.Call(method, path, in, func() error { return a.f.admin.Do(r.Context(), method, path, in, out) })
}

// TestRules checks the rules for confirmations, repeated requests, forms and live pages on all routes.
func TestRules(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	sites := f.stopAtCanary()
	f.ticket(f.admin)
	spied := spiedAPI{f, &webtest.Spy{}}
	handler := pages.New(pages.Config{API: spied, Now: f.config.Now, Log: slog.Default()})
	after := func(name string, prepare func()) webtest.Server {
		return webtest.Server{
			Name: name, Handler: handler, Spy: spied.spy, Prepare: prepare, Paths: []string{"/start?version=3.0"},
			Cookies: [2]*http.Cookie{{Name: "session", Value: "1"}, {Name: "session", Value: "2"}},
		}
	}
	var table webtest.Routes
	table.Pages, table.Actions = pages.Paths()
	webtest.Run(t, table,
		after("stopped", func() {
			sites[1].With(func(s *hubtest.State) {
				s.Alarms = []api.FleetAlarm{{ID: "a1", Kind: "no-time", Severity: api.Minor, Raised: f.config.Now()}}
			})
			f.awaitAlarm("no-time")
			entry := spec.Application{Package: f.pushChart("1.0.0")}
			edit(sites[1], func(c *spec.SiteConfig) { c.Applications = map[string]spec.Application{"feeds": entry} })
			f.awaitVersion("1.0.0", api.ApplicationReady, 1)
		}),
		after("running", func() {
			f.post("/v1/campaigns/latest/resume", api.CampaignResumption{AcceptFailures: true})
			until := f.config.Now().Add(time.Hour)
			f.post("/v1/alarms/"+f.awaitAlarm("no-time").ID+"/shelve", api.Annotation{Until: until})
		}),
		after("paused", func() { f.post("/v1/campaigns/latest/pause", nil) }),
		after("aborted", func() {
			f.post("/v1/campaigns/latest/abort", nil)
			f.push("3.0")
		}))
}

// TestDoubleClicks repeats a sign-in, and the buttons of a campaign.
func TestDoubleClicks(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	f.sites("shops", 1)[0].With(func(s *hubtest.State) { s.Closed = true })
	f.push("2.0")
	b := f.browser()
	twice := func(page, path, want string) {
		t.Helper()
		form := b.form(page)
		b.send("POST", path, form, 200, want)
		b.send("POST", path, form, 200, want)
	}
	ticket := f.ticket(f.admin)
	twice(ticket, ticket, "roost fleet status")
	thief := f.browser()
	thief.send("POST", ticket, thief.form(ticket), 403, "used or expired")
	twice("/start?version=2.0", "/start?version=2.0", "Update to 2.0")
	twice("/campaigns/latest", "/campaigns/latest/pause", "Paused by ann")
	twice("/campaigns/latest", "/campaigns/latest/resume", ">Pause<")
}

// TestRefusedForms checks that a form returns with its input, and that a changed plan is shown again.
func TestRefusedForms(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.sites("shops", 1)[0]
	f.push("2.0")
	b := f.signIn(f.admin)
	label := b.form("/sites/" + site.Name)
	label.Set("label", "city=München")
	b.send("POST", "/sites/"+site.Name+"/labels", label, 400, `id="refusal"`, `value="city=München"`)
	b.open("GET", "/start?version=2.0&select=%3D%3D&_page="+b.form("/releases").Get("_page"), 400,
		`id="refusal"`, `value="=="`, "Show the plan")

	const start = "/start?version=2.0"
	plan := b.form(start)
	f.sites("depots", 1)
	b.send("POST", start, plan, 409, "This has changed", "Update 2 sites")
	b.open("GET", "/campaigns", 200, "There has been no campaign")
}
