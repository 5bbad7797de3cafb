// Package pages is the hub's web interface, in the style of a site's console.
//
// Like the console, it has no privileges of its own: each page and button calls the hub's API as the signed-in user.
//
// Package web has the rules for confirmations, forms and live pages. A page with the path of an action is its
// confirmation: the action runs only if that page still shows what the user saw. All other pages are live.
//
// Promises: every page works without scripts, loads nothing from other origins, and escapes all that sites report. With
// scripts, a page reloads every few seconds, and warns if it cannot. Data of a site that is not connected is shown with
// its age.
package pages

import (
	"bytes"
	"cmp"
	"embed"
	"errors"
	"html/template"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/console"
	"roost/appliance/console/web"
)

//go:embed *.html static
var files embed.FS

// API is the hub's API, called in process for the session of a request.
type API interface {
	// Caller returns the name of the fleet and the signed-in user, or nil.
	Caller(*http.Request) (fleet string, person *api.Person)
	// Session returns the ID of the request's session, or "".
	Session(*http.Request) string
	// Call sends in as JSON and decodes the response into out, unless that is nil.
	Call(r *http.Request, method, path string, in, out any) error
}

// Config configures the pages.
type Config struct {
	API  API
	OIDC bool // the hub has an identity provider
	Now  func() time.Time
	Log  *slog.Logger

	SignIn  func(w http.ResponseWriter, r *http.Request, ticket string) error // responds, unless it fails
	SignOut http.HandlerFunc
}

// Pages serves the pages.
type Pages struct {
	http.Handler
	config    Config
	templates *template.Template
	pages     *http.ServeMux // only the routes for GET
}

// route is a page with its own URL.
type route struct {
	path, section, title, template string
	verb                           string // equivalent command; {name} is that of the path
	load                           func(*page) (any, error)
}

func routes() []route {
	return []route{
		{"/{$}", "Fleet", "Fleet", "fleet", "roost fleet status", loadFleet},
		{"/sites", "Sites", "Sites", "sites", "roost fleet sites", loadSites},
		{"/sites/{name}", "Sites", "", "site", "roost fleet show {name}", loadSite},
		{"/machines", "Sites", "Waiting machines", "machines", "roost fleet machines", loadMachines},
		{"/alarms", "Alarms", "Alarms", "alarms", "roost fleet alarms", loadAlarms},
		{"/applications", "Applications", "Applications", "applications", "roost fleet apps", loadApplications},
		{"/applications/{name}", "Applications", "", "application", "roost fleet apps {name}", loadApplication},
		{"/campaigns", "Campaigns", "Campaigns", "campaigns", "roost campaign list", loadCampaigns},
		{"/campaigns/{name}", "Campaigns", "", "campaign", "roost campaign status {name}", loadCampaign},
		{"/campaigns/{name}/abort", "Campaigns", "Abort", "abort", "roost campaign abort {name}", loadCampaign},
		{"/campaigns/{name}/accept", "Campaigns", "Accept the failures", "accept",
			"roost campaign resume {name} --accept-failures", loadCampaign},
		{"/campaigns/{name}/skip", "Campaigns", "Skip", "skip", "", loadSkip},
		{"/start", "Campaigns", "Start a campaign", "start", "", loadPlan},
		{"/releases", "Releases", "Releases", "releases", "roost fleet release list", loadReleases},
		{"/people", "People", "People", "people", "roost fleet session list", loadPeople},
		{"/audit", "Audit", "Audit log", "audit", "roost fleet audit", loadAudit},
		{"/search", "", "Search", "search", "", loadSearch},
	}
}

// Paths returns the route table, so that a test can check all pages and actions.
func Paths() (pages, buttons []string) {
	for _, at := range routes() {
		pages = append(pages, at.path)
	}
	return pages, slices.Sorted(maps.Keys(actions()))
}

// New returns the pages.
func New(config Config) *Pages {
	static, funcs := console.Frame(config.Now, files)
	mux := http.NewServeMux()
	p := &Pages{config: config, pages: http.NewServeMux()}
	p.Handler = &web.Forms{Next: mux, Session: config.API.Session, Fail: p.Fail, Now: config.Now}
	p.templates = template.Must(template.New("").Funcs(funcs).Funcs(ownFuncs()).ParseFS(files, "*.html"))
	byPath := map[string]route{}
	for _, at := range routes() {
		byPath[at.path] = at
		show := p.signedIn(at, p.show(at, actions()[at.path] != nil))
		mux.Handle("GET "+at.path, show)
		p.pages.Handle("GET "+at.path, show)
	}
	for path, act := range actions() {
		mux.Handle("POST "+path, p.signedIn(byPath[path], p.perform(byPath[path], act)))
	}
	mux.HandleFunc("GET /enter/{ticket}", func(w http.ResponseWriter, r *http.Request) { // a preview must not use it up
		p.write(w, http.StatusOK, p.page(r, route{title: "Sign in"}), "enter")
	})
	mux.HandleFunc("POST /enter/{ticket}", func(w http.ResponseWriter, r *http.Request) {
		if err := config.SignIn(w, r, r.PathValue("ticket")); err != nil {
			p.Fail(w, r, err)
		}
	})
	mux.HandleFunc("POST /leave", func(w http.ResponseWriter, r *http.Request) { config.SignOut(w, r) })
	mux.Handle("GET /static/", static)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		p.Fail(w, r, api.NotFound.Errorf("cannot find this page"))
	})
	return p
}

// handler serves a request of a signed-in user. It writes nothing if it fails.
type handler func(http.ResponseWriter, *page) error

// show serves a page. A page whose search is invalid keeps its form, so that the user can correct it.
func (p *Pages) show(at route, isConfirmation bool) handler {
	return func(w http.ResponseWriter, shown *page) error {
		shown.Live = !isConfirmation
		text, err := p.load(at, shown)
		if problem, ok := errors.AsType[*api.Problem](err); ok && problem.Kind == api.Invalid && shown.Search() != nil {
			shown.Live = false
			shown.Data = problem
			p.write(w, http.StatusBadRequest, shown, "invalid")
			return nil
		}
		if err != nil {
			return err
		}
		seal := ""
		if isConfirmation {
			seal = web.SealOfPage(text)
		}
		web.WriteSealed(w, shown.request, http.StatusOK, text, seal)
		return nil
	}
}

// load reads the data of a page, and renders it.
func (p *Pages) load(at route, shown *page) (text []byte, err error) {
	shown.Status, err = get[*api.FleetStatus](shown, "/v1/status")
	if err != nil {
		return nil, err
	}
	shown.Data, err = at.load(shown)
	if err != nil {
		return nil, err
	}
	return p.render(shown, at.template)
}

// perform runs an action, and redirects to its result. confirmation is zero if the action needs none.
func (p *Pages) perform(confirmation route, act func(*page) (string, error)) handler {
	return func(w http.ResponseWriter, shown *page) error {
		if confirmation.load != nil {
			text, err := p.load(confirmation, shown)
			if err != nil {
				return err
			}
			if !web.Confirms(shown.request, web.SealOfPage(text)) {
				return web.Changed()
			}
		}
		next, err := act(shown)
		if err == nil {
			http.Redirect(w, shown.request, next, http.StatusSeeOther)
		}
		return err
	}
}

// signedIn requires a session. If a form has led to an error, it shows that on the form's page.
func (p *Pages) signedIn(at route, serve handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		shown := p.page(r, at)
		if shown.Person == nil {
			status := http.StatusForbidden
			if web.IsRefresh(r) {
				status = http.StatusUnauthorized
			}
			p.write(w, status, p.page(r, route{title: "Sign in"}), "signin")
			return
		}
		err := web.CheckIssuer(r)
		if err == nil {
			err = serve(w, shown)
		}
		if problem, known := errors.AsType[*api.Problem](err); known && web.Refuse(w, r, p.pages, problem) {
			return
		}
		if err != nil {
			p.Fail(w, r, err)
		}
	}
}

// Fail responds with an error page.
func (p *Pages) Fail(w http.ResponseWriter, r *http.Request, err error) {
	problem, known := errors.AsType[*api.Problem](err)
	if !known {
		p.config.Log.Error("cannot render page", "page", r.Pattern, "error", err)
		problem = &api.Problem{Detail: "cannot show this: internal error", Hint: "see the hub's log"}
	}
	shown := p.page(r, route{title: "Error"})
	shown.Data = problem
	status := map[api.Kind]int{api.NotFound: 404, api.Denied: 403, api.Invalid: 400}[problem.Kind]
	p.write(w, cmp.Or(problem.Status, status, http.StatusInternalServerError), shown, "error")
}

// render renders into memory, so that an error cannot truncate the page.
func (p *Pages) render(shown *page, name string) ([]byte, error) {
	var b bytes.Buffer
	err := p.templates.ExecuteTemplate(&b, name, shown)
	return b.Bytes(), err
}

func (p *Pages) write(w http.ResponseWriter, status int, shown *page, name string) {
	text, err := p.render(shown, name)
	if err != nil {
		p.config.Log.Error("cannot render page", "page", name, "error", err)
		http.Error(w, "cannot show this page: internal error; see the hub's log", http.StatusInternalServerError)
		return
	}
	web.Write(w, shown.request, status, text)
}
