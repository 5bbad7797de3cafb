// Package console is the site's web console, which a controller serves beside its API.
//
// It has no privileges of its own. Every page and button calls the site's API as the signed-in user, through the same
// handlers as any other client, so authorization, limits and the audit log exist once. The footer of each page shows
// the equivalent command.
//
// Users sign in with a link from roost console. A session lasts until it expires or the operator is removed (package
// trust). Pages warn before it expires, and move it automatically when the browser changes networks.
//
// An action shows its effects first. A destructive one requires typing the host name. A change of the site's
// or a host's configuration shows its plan, and never undoes a concurrent change by another user. Package web has the
// rules for confirmations, forms and live pages, which the hub shares.
//
// Promises: every page but the screen of a VM works without scripts, loads nothing from other origins, and escapes all
// data that machines report. With scripts, a page reloads when any record changes, and at intervals. If one panel
// fails, it shows the error and the others still render.
//
// Pages use html/template, which escapes by context. Components with generated code were rejected: they need a
// generator and its library, and escape no better. The scripts are htmx (static/htmx.min.js, version 4.0.1), which
// merges pages while preserving focus and selection, and a few small ones of our own.
package console

import (
	"context"
	"embed"
	"errors"
	"html/template"
	"io/fs"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/console/web"
)

//go:embed pages/*.html
var pages embed.FS

// API is the site's API, called in process on behalf of a signed-in user.
type API interface {
	// Call sends in as JSON, unless it is nil, and decodes the response into out. API errors have the type
	// api.Problem.
	Call(ctx context.Context, who *api.Session, method, path string, in, out any) error
	// Stream is like Call, but writes a successful response to w as it arrives.
	Stream(ctx context.Context, who *api.Session, method, path string, in any, w http.ResponseWriter) error
	// Upgrade passes a browser's request for a WebSocket to a path, and returns when that has closed.
	Upgrade(who *api.Session, path string, w http.ResponseWriter, r *http.Request) error
	// Permits returns an error if the session is too old for a call. It has no side effects.
	Permits(who *api.Session, method, path string, in any) error
	// Follow calls send with the changes after a revision, or from now on if it is 0, until send fails or ctx ends.
	Follow(ctx context.Context, after int64, send func([]api.Event) error) error
}

// Sessions manages browser sessions, which begin with a ticket and are identified by a secret. An error of kind Denied
// means that there is no such session.
type Sessions interface {
	Ticket(ctx context.Context, ticket string) (*api.Session, error) // does not consume the ticket
	// BeginSession reads Source and Agent of from, and ends the session with the former secret.
	BeginSession(
		ctx context.Context, ticket, former string, from *api.Session,
	) (secret string, s *api.Session, err error)
	Session(ctx context.Context, secret string) (*api.Session, error)
	ExtendSession(ctx context.Context, secret string) (*api.Session, error)
	// MoveSession changes the source address. proof is the session's Home token, which its pages received.
	MoveSession(ctx context.Context, secret, proof, source string) (*api.Session, error)
	EndSession(ctx context.Context, secret string) error
}

// Config configures a [Console]. All fields but NoVNC and Log are required.
type Config struct {
	API      API
	Sessions Sessions
	Unknown  http.Handler // serves unknown paths for clients other than browsers
	NoVNC    fs.FS        // the files of noVNC, which images with OpenStack have
	Now      func() time.Time
	Log      *slog.Logger
}

// Console serves the pages.
type Console struct {
	config    Config
	files     *files
	templates *template.Template
	mux       *http.ServeMux
	pages     *http.ServeMux // only the pages and confirmations
	forms     *web.Forms     // in front of mux

	protection *http.CrossOriginProtection // against cross-site request forgery
}

// New returns a console.
func New(config Config) *Console {
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	c := &Console{config: config, files: readFiles(), mux: http.NewServeMux(), pages: http.NewServeMux()}
	c.forms = &web.Forms{
		Next: c.mux, Session: c.sessionID, Now: config.Now,
		Fail: func(w http.ResponseWriter, r *http.Request, err error) { c.fail(w, r, nil, err) },
	}
	c.protection = http.NewCrossOriginProtection()
	funcs := templateFuncs(c.files.build, config.Now)
	c.templates = template.Must(template.New("").Funcs(funcs).ParseFS(pages, "pages/*.html"))
	for _, p := range routes() {
		c.handlePage(p.path, c.show(p))
	}
	for _, a := range actions() {
		c.mux.Handle("POST "+a.path, c.perform(a))
		if a.effect != nil {
			c.handlePage(a.path, c.confirm(a))
		}
	}
	c.mux.HandleFunc("POST /configuration/edit", c.configure)
	c.mux.HandleFunc("POST "+hostEditRoute().path, c.configureHost)
	c.mux.HandleFunc("POST "+diagnosisRoute().path, c.diagnose)
	c.mux.HandleFunc("POST "+diagnosisRoute().path+"/download", c.downloadCapture)
	c.mux.HandleFunc("GET /hosts/{host}/logs/stream", c.followLogs)
	c.mux.HandleFunc("GET "+vmScreenRoute().path+"/socket", c.relayScreen)
	c.mux.HandleFunc("GET /novnc/{file...}", c.serveNoVNC)
	c.handleBackups()
	c.mux.HandleFunc("GET /enter/{ticket}", c.confirmSignIn)
	c.mux.HandleFunc("POST /enter/{ticket}", c.signIn)
	c.mux.HandleFunc("POST /leave", c.signOut)
	c.mux.HandleFunc("POST /stay", c.extend)
	c.mux.HandleFunc("POST /move", c.move)
	c.mux.HandleFunc("POST /sessions/{session}/end", c.revoke)
	c.mux.HandleFunc("GET /live", c.live)
	c.mux.Handle("GET /static/", c.files)
	c.mux.HandleFunc("/", c.unknown)
	return c
}

func (c *Console) handlePage(path string, h http.Handler) {
	c.mux.Handle("GET "+path, h)
	c.pages.Handle("GET "+path, h)
}

// ServeHTTP implements [http.Handler].
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	SetHeaders(w.Header())
	if err := c.protection.Check(r); err != nil {
		c.fail(w, r, nil, api.Denied.Errorf("cannot accept a cross-site request"))
		return
	}
	c.forms.ServeHTTP(w, r)
}

// Frame returns the handler of /static/ and the template functions, for other pages in the console's style.
// It also serves the directory static of own.
func Frame(now func() time.Time, own fs.FS) (static http.Handler, funcs template.FuncMap) {
	files := readFiles(own)
	return files, templateFuncs(files.build, now)
}

// SetHeaders sets the security headers of a page.
func SetHeaders(h http.Header) {
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "+
		"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
}

func (c *Console) unknown(w http.ResponseWriter, r *http.Request) {
	if !strings.Contains(r.Header.Get("Accept"), "text/html") {
		c.config.Unknown.ServeHTTP(w, r)
		return
	}
	who, err := c.session(r)
	if err != nil {
		who = nil // the page then has no navigation
	}
	c.fail(w, r, who, api.NotFound.Errorf("cannot find the page %s", r.URL.Path))
}

// refuse responds to a form that has failed with the page on which it was, or else with an error page. Only the latter
// links to the active controller.
func (c *Console) refuse(w http.ResponseWriter, r *http.Request, who *api.Session, err error) {
	problem, known := errors.AsType[*api.Problem](err)
	if !known || problem.Kind == api.Misdirected || !web.Refuse(w, r, c.pages, problem) {
		c.fail(w, r, who, err)
	}
}

// fail responds with an error page.
func (c *Console) fail(w http.ResponseWriter, r *http.Request, who *api.Session, err error) {
	preservePanel(w, r)
	p := c.page(r, who, route{title: "Error"})
	problem := p.problem(err)
	status := problem.Status
	if status == 0 {
		status = statusOf(problem.Kind)
	}
	c.write(w, r, status, p.with(problem), "error.html")
}

// statusOf returns the HTTP status for the console's own errors; API errors carry theirs.
func statusOf(kind api.Kind) int {
	switch kind {
	case api.NotFound:
		return http.StatusNotFound
	case api.Denied:
		return http.StatusForbidden
	case api.Invalid:
		return http.StatusBadRequest
	case api.Busy, api.Misdirected:
		return http.StatusServiceUnavailable
	}
	return http.StatusInternalServerError
}

// problem converts an error for display. Internal errors are logged instead of shown.
func (p *page) problem(err error) *api.Problem {
	var out *api.Problem
	if errors.As(err, &out) {
		return p.onStandby(out)
	}
	if p.ctx.Err() == nil {
		p.console.config.Log.Error("cannot render page", "page", p.request.Pattern, "error", err)
	}
	return &api.Problem{Detail: "cannot show this: internal error", Hint: "see the controller's journal"}
}
