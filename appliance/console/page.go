package console

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/console/web"
)

// Verbs returns all commands that pages display, with their placeholders.
func Verbs() (verbs []string) {
	for _, e := range Equivalents() {
		if e.Verb != "" {
			verbs = append(verbs, e.Verb)
		}
	}
	for _, step := range firstSteps()[1:] {
		verbs = append(verbs, step.Run)
	}
	for _, steps := range accessSteps() {
		for _, step := range steps {
			if step.Run != "" {
				verbs = append(verbs, step.Run)
			}
		}
	}
	return verbs
}

// page is the template data for one request. Its methods call the API on demand, so rendering a single panel fetches
// only the data that it shows.
type page struct {
	console *Console
	ctx     context.Context // the request's; the page does not outlive it
	request *http.Request
	session *api.Session
	now     time.Time
	route   route
	flags   string         // flags of the equivalent command; unlike its placeholders, they are shown verbatim
	cache   map[string]any // API responses by path, and derived values by name
	oldest  *int64         // lowest revision of the cached lists; 0 if there are none
	panel   *panel         // the panel that is being rendered

	Data any // data for a specific template
}

func (c *Console) page(r *http.Request, who *api.Session, at route) *page {
	return &page{
		console: c,
		ctx:     r.Context(),
		request: r,
		session: who,
		now:     c.config.Now(),
		route:   at,
		cache:   map[string]any{},
		oldest:  new(int64),
	}
}

func (p *page) with(data any) *page {
	out := *p
	out.Data = data
	return &out
}

// show serves a page, or with ?panel=NAME one panel of it.
func (c *Console) show(at route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		who := c.requireSession(w, r)
		if who == nil {
			return
		}
		p := c.page(r, who, at)
		if c.divertVMOperator(w, r, p) {
			return
		}
		if name := r.URL.Query().Get("panel"); name != "" {
			if c.templates.Lookup(at.template+"/"+name) == nil && name != "status" {
				c.fail(w, r, who, api.NotFound.Errorf("cannot find panel %q of this page", name))
				return
			}
			web.Write(w, r, http.StatusOK, []byte(p.Panel(name)))
			return
		}
		if err := p.loadSubject(); err != nil {
			if path := p.renamed(err); path != "" {
				http.Redirect(w, r, path, http.StatusSeeOther)
			} else {
				c.fail(w, r, who, err)
			}
			return
		}
		if at.template == vmScreenRoute().template {
			allowInlineImages(w.Header())
		}
		c.write(w, r, http.StatusOK, p, at.template+".html")
	})
}

// write renders a template into memory first, so that an error cannot truncate the page.
func (c *Console) write(w http.ResponseWriter, r *http.Request, status int, p *page, template string) {
	var b bytes.Buffer
	if err := c.templates.ExecuteTemplate(&b, template, p); err != nil {
		if p.ctx.Err() == nil {
			c.config.Log.Error("cannot render page", "page", r.Pattern, "error", err)
		}
		const text = "cannot show this page: internal error; see the controller's journal"
		http.Error(w, text, http.StatusInternalServerError)
		return
	}
	web.Write(w, r, status, b.Bytes())
}

// loadSubject loads the page's object, so that a missing one fails the entire page.
func (p *page) loadSubject() error {
	switch p.route.template {
	case "host":
		h, err := p.Host()
		if err != nil {
			return err
		}
		p.route.title = h.Name
	case "hardware", "firewall", "hostconfig", "logs", "graphs":
		h, err := get[api.Host](p, p.pathFor("/v1/hosts/%s", "host"))
		p.route.title += " of " + h.Name
		if err != nil || p.route.template != "logs" || web.IsRefresh(p.request) { // logs.js follows the journal
			return err
		}
		return p.loadLogs()
	case "diskusage", "diagnosis":
		return p.loadDiagnosis()
	case "backupfiles":
		return p.loadBackupFiles()
	case "hostedit":
		if err := p.permitted("operator", nil); err != nil {
			return err
		}
		_, err := p.loadHostDraft()
		return err
	case "packages":
		_, err := p.Packages()
		return err
	case "backups":
		if _, err := p.SiteStatus(); api.Misdirected.In(err) {
			return err
		}
	case "hub":
		if _, err := p.membership(); api.Misdirected.In(err) || api.NotFound.In(err) {
			return err
		}
	case "receivers":
		if _, err := p.Receivers(); api.Misdirected.In(err) || api.Denied.In(err) {
			return err
		}
	case "alarm":
		a, err := p.Alarm()
		if err != nil {
			return err
		}
		p.route.title = cmp.Or(a.Title, a.Kind)
	case "service":
		s, err := p.Service()
		if err != nil {
			return err
		}
		p.route.title = s.Name
	case "group":
		g, err := p.Group()
		p.route.title = g.Name
		return err
	case "application":
		a, err := p.Application()
		p.route.title = a.Name
		return err
	case "vm", "vmlog":
		return p.loadVM()
	case "vmscreen":
		return p.loadScreen()
	case "vms":
		if _, err := p.VMs(); api.Misdirected.In(err) {
			return err
		}
	case "workloads":
		if _, err := p.workloads(); api.Misdirected.In(err) {
			return err // the error page links to the active controller
		}
	case "edit":
		if err := p.mayConfigure(); err != nil {
			return err
		}
		_, err := p.Draft()
		return err
	}
	return nil
}

// get calls the API at most once per request and path.
func get[T any](p *page, path string) (*T, error) {
	return once(p, path, func() (*T, error) {
		out := new(T)
		return out, p.console.config.API.Call(p.ctx, p.session, http.MethodGet, path, nil, out)
	})
}

// post calls the API for a preview, which changes nothing.
func (p *page) post(path string, in, out any) error {
	return p.console.config.API.Call(p.ctx, p.session, http.MethodPost, path, in, out)
}

// once computes a value for the first panel that needs it, and caches it for the others.
func once[T any](p *page, name string, work func() (T, error)) (T, error) {
	type answer struct {
		value T
		err   error
	}
	if known, ok := p.cache[name].(answer); ok {
		return known.value, known.err
	}
	value, err := work()
	p.cache[name] = answer{value, err}
	return value, err
}

// seen records the revision from which the page must watch for changes.
func (p *page) seen(revision int64) {
	if revision > 0 && (*p.oldest == 0 || revision < *p.oldest) {
		*p.oldest = revision
	}
}

// list returns all objects of a paginated API list.
func list[T any](p *page, path string) (items []T, err error) {
	query := "?"
	after := ""
	if strings.Contains(path, "?") {
		query = "&"
	}
	for {
		part, err := get[api.List[T]](p, path+query+"max=20000&after="+url.QueryEscape(after))
		if err != nil {
			return nil, err
		}
		p.seen(part.Revision)
		items = append(items, part.Items...)
		after = part.Next
		if after == "" {
			return items, nil
		}
	}
}

// The following methods serve the page frame.

// Title returns the window title.
func (p *page) Title() string { return p.route.title }

// Path returns the path of the page.
func (p *page) Path() string { return p.request.URL.EscapedPath() }

// RetryPath returns the URL at which another controller shows this page, or "/" for a form that cannot be fetched.
func (p *page) RetryPath() string {
	get := p.request.Clone(p.ctx)
	get.Method = http.MethodGet
	if _, pattern := p.console.mux.Handler(get); pattern == "/" {
		return "/"
	}
	return p.request.URL.RequestURI()
}

// Refusal returns why the form that led to this page has had no effect, or nil.
func (p *page) Refusal() *web.Refusal { return web.RefusalOf(p.request) }

// Section returns the page's section of the navigation.
func (p *page) Section() string { return p.route.section }

// Sections returns the navigation.
func (p *page) Sections() []section { return sections() }

// Build returns the digest of the embedded files and pages.
func (p *page) Build() string { return p.console.files.build }

// Session returns the user's session, or nil if not signed in.
func (p *page) Session() *api.Session { return p.session }

// Clock returns the local time at the site.
func (p *page) Clock() string { return p.now.Local().Format("15:04:05") }

// Now returns the time at which the page was rendered, for scripts.
func (p *page) Now() string { return p.now.UTC().Format(time.RFC3339Nano) }

// Revision returns the revision from which the page watches for changes.
func (p *page) Revision() int64 { return *p.oldest }

// Zone returns the time zone of all times on the page.
func (p *page) Zone() string { return p.now.Local().Format("MST") }

// SiteName returns the name of the site, or "" if it has none yet.
func (p *page) SiteName() string {
	if p.session == nil {
		return ""
	}
	site, err := get[api.Site](p, "/v1/site")
	if err != nil {
		return ""
	}
	return site.Name
}

// Verb returns the equivalent roost command.
func (p *page) Verb() string { return p.fill(p.route.verb, identity) + p.flags }

// Call returns the equivalent API call.
func (p *page) Call() string {
	return cmp.Or(p.route.method, http.MethodGet) + " " + p.fill(p.route.call, escape)
}

func identity(text string) string { return text }
func escape(text string) string   { return url.PathEscape(text) }

func (p *page) fill(text string, escape func(string) string) string {
	for _, name := range []string{
		"host", "service", "alarm", "update", "release", "revision", "field", "receiver", "operator", "fingerprint",
		"kind", "pool", "image", "digest", "vm", "disk", "nic", "snapshot", "operation", "backup", "signer",
		"application", "snapshots",
	} {
		text = strings.ReplaceAll(text, "{"+name+"}", escape(p.request.PathValue(name)))
	}
	return text
}

// pathFor formats an API path with a path value of the request.
func (p *page) pathFor(format, name string) string {
	return fmt.Sprintf(format, url.PathEscape(p.request.PathValue(name)))
}
