// Package console is the site's web console: pages that a controller serves beside its API.
//
// It has no powers of its own. Whatever a page shows or a button does is a call of the site's API as the person who
// signed in, on the same way as any other call, so checks, limits and the audit record exist once. At the foot of
// each page stands the command that does the same.
//
// People sign in with a link that roost console makes for them. Their browser keeps a session until its end, or until
// they leave the site (package trust). Pages warn before the end, and go on by themselves in another network.
//
// An action says first what it means. Where something is lost that does not come back, the name of the host is to be
// typed. A change of the site's configuration shows its plan, and keeps what others have changed meanwhile.
//
// Promises: every page works without scripts, loads nothing from elsewhere, and shows as text whatever machines say
// of themselves. With scripts, a panel of a page fetches itself when something of its kind has changed. If one panel
// cannot be made, it says why, and the others are there.
//
// Pages are templates of html/template, which escapes by context. Components with generated code were rejected: they
// bring a generator and its library, and escape no better. Scripts are htmx (static/htmx.min.js, version 4.0.1),
// which exchanges panels and keeps focus and selection, and small ones of our own beside it.
package console

import (
	"context"
	"embed"
	"errors"
	"html/template"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"roost/appliance/api"
)

//go:embed pages/*.html
var pages embed.FS

// API is the site's own API, called in this process for a person who signed in.
type API interface {
	// Call sends in as JSON, if it is not nil, and decodes the answer into out. Errors of the API are of type
	// api.Problem.
	Call(ctx context.Context, who *api.Session, method, path string, in, out any) error
	// Permits returns why a call is refused in this session, as far as that depends on when it began. It does nothing.
	Permits(who *api.Session, method, path string, in any) error
	// Follow tells of changes after a revision, or from now on if that is 0, until tell fails or ctx ends.
	Follow(ctx context.Context, after int64, tell func([]api.Event) error) error
}

// Sessions are those of browsers, begun with a ticket and known by a secret. Errors of kind denied say that there is
// none.
type Sessions interface {
	Ticket(ctx context.Context, ticket string) (*api.Session, error) // leaves the ticket as it is
	// of from, Source and Agent are read; the session with the former secret ends
	BeginSession(
		ctx context.Context, ticket, former string, from *api.Session,
	) (secret string, s *api.Session, err error)
	Session(ctx context.Context, secret string) (*api.Session, error)
	ProlongSession(ctx context.Context, secret string) (*api.Session, error)
	// proof is the session's Home, which its pages were given
	MoveSession(ctx context.Context, secret, proof, source string) (*api.Session, error)
	EndSession(ctx context.Context, secret string) error
}

// Config of a console. All but Log are needed.
type Config struct {
	API      API
	Sessions Sessions
	Unknown  http.Handler // answers programs that ask for what is not there
	Now      func() time.Time
	Log      *slog.Logger
}

// Console serves the pages.
type Console struct {
	config    Config
	files     *files
	templates *template.Template
	mux       *http.ServeMux

	protection *http.CrossOriginProtection // from what other sites make a browser send
}

// New makes a console.
func New(config Config) *Console {
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	c := &Console{config: config, files: readFiles(), mux: http.NewServeMux()}
	c.protection = http.NewCrossOriginProtection()
	c.templates = template.Must(template.New("").Funcs(words(c.files.build, config.Now)).ParseFS(pages, "pages/*.html"))
	for _, p := range places() {
		c.mux.Handle("GET "+p.path, c.show(p))
	}
	for _, a := range actions() {
		c.mux.Handle("POST "+a.path, c.do(a))
		if a.effect != nil {
			c.mux.Handle("GET "+a.path, c.ask(a))
		}
	}
	c.mux.HandleFunc("POST /configuration/edit", c.configure)
	c.mux.HandleFunc("GET /enter/{ticket}", c.door)
	c.mux.HandleFunc("POST /enter/{ticket}", c.enter)
	c.mux.HandleFunc("POST /leave", c.leave)
	c.mux.HandleFunc("POST /stay", c.stay)
	c.mux.HandleFunc("POST /move", c.move)
	c.mux.HandleFunc("POST /sessions/{session}/end", c.revoke)
	c.mux.HandleFunc("GET /live", c.live)
	c.mux.Handle("GET /static/", c.files)
	c.mux.HandleFunc("/", c.unknown)
	return c
}

// ServeHTTP implements [http.Handler].
func (c *Console) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "+
		"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("Referrer-Policy", "no-referrer")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	if err := c.protection.Check(r); err != nil {
		c.fail(w, r, nil, api.Denied.Errorf("cannot do this: another site asked for it"))
		return
	}
	c.mux.ServeHTTP(w, r)
}

func (c *Console) unknown(w http.ResponseWriter, r *http.Request) {
	if !strings.Contains(r.Header.Get("Accept"), "text/html") {
		c.config.Unknown.ServeHTTP(w, r)
		return
	}
	who, err := c.session(r)
	if err != nil {
		who = nil // then the page has no navigation
	}
	c.fail(w, r, who, api.NotFound.Errorf("cannot find the page %s", r.URL.Path))
}

// fail answers with a page that says what is wrong.
func (c *Console) fail(w http.ResponseWriter, r *http.Request, who *api.Session, err error) {
	keepsPanel(w, r)
	p := c.page(r, who, place{title: "Error"})
	problem := p.problem(err)
	status := problem.Status
	if status == 0 {
		status = statusOf(problem.Kind)
	}
	c.write(w, r, status, p.with(problem), "error.html")
}

// statusOf returns the HTTP status for errors of the console itself; those of the API come with theirs.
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

// problem returns an error as people read it. What the API did not say itself goes to the log.
func (p *page) problem(err error) *api.Problem {
	var out *api.Problem
	if errors.As(err, &out) {
		return out
	}
	if p.ctx.Err() == nil {
		p.console.config.Log.Error("cannot make page", "page", p.request.Pattern, "error", err)
	}
	return &api.Problem{Detail: "cannot show this: internal error", Hint: "the controller's journal says more"}
}
