package console

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"html/template"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
)

// place is a page with an address of its own.
type place struct {
	path     string // pattern of [http.ServeMux]
	section  string // of the navigation
	title    string // empty: the name in the address
	template string
	verb     string // roost command that shows the same; {host} and the like are filled in
	call     string // likewise the path of the API
	method   string // of the call; empty: GET
}

func places() []place {
	return []place{
		{"/{$}", "Site", "Site", "site", "roost alarm list", "/v1/alarms", ""},
		{"/hosts", "Hosts", "Hosts", "hosts", "roost host list", "/v1/hosts", ""},
		{"/hosts/{host}", "Hosts", "", "host", "roost host show {host}", "/v1/hosts/{host}", ""},
		{"/services", "Services", "Services", "services", "roost host list -o yaml", "/v1/hosts", ""},
		{"/services/{service}", "Services", "", "service", "roost host list -o yaml", "/v1/hosts", ""},
		{"/alarms", "Alarms", "Alarms", "alarms", "roost alarm list --all", "/v1/alarms?all=true", ""},
		{"/alarms/{alarm}", "Alarms", "", "alarm", "roost alarm list --all", "/v1/alarms/{alarm}", ""},
		{"/events", "Events", "Events", "events", "roost event list", "/v1/events", ""},
		{"/updates", "Updates", "Updates", "updates", "roost update status", "/v1/updates/latest", ""},
		{
			"/configuration", "Configuration", "Configuration", "configuration", "roost site config", "/v1/site/config",
			"",
		},
		{
			"/configuration/edit", "Configuration", "Change the configuration", "edit", "roost site config --edit",
			"/v1/site/config", "",
		},
		{"/help", "", "Help", "help", "", "", ""},
		{"/access", "", "Signed-in browsers", "access", "roost session list", "/v1/sessions", ""},
	}
}

// sections are the navigation, in its order.
func sections() []section {
	return []section{
		{"Site", "/"}, {"Hosts", "/hosts"}, {"Services", "/services"}, {"Alarms", "/alarms"}, {"Events", "/events"},
		{"Updates", "/updates"}, {"Configuration", "/configuration"},
	}
}

type section struct{ Name, Path string }

// Verbs are the commands that pages name for what they show and do, each with the place of a name in it.
func Verbs() (verbs []string) {
	verbs = append(verbs, configuring().verb)
	for _, p := range places() {
		if p.verb != "" {
			verbs = append(verbs, p.verb)
		}
	}
	for _, a := range actions() {
		if a.verb != "" {
			verbs = append(verbs, a.verb)
		}
	}
	for _, step := range firstSteps()[1:] {
		verbs = append(verbs, step.Run)
	}
	for _, ways := range accesses() {
		for _, way := range ways {
			if way.Run != "" {
				verbs = append(verbs, way.Run)
			}
		}
	}
	return verbs
}

// page is what templates see: one request of a person. Its methods call the API when a template asks for them, so a
// panel that is made alone costs no more than it shows.
type page struct {
	console *Console
	ctx     context.Context // of the request, which the page does not outlive
	request *http.Request
	who     *api.Session
	now     time.Time
	place   place
	answers map[string]any // of the API by path, and what was made of them by name
	oldest  *int64         // revision among the lists in answers; 0: there are none

	Data any // of a template that is about one thing
}

func (c *Console) page(r *http.Request, who *api.Session, at place) *page {
	return &page{
		console: c,
		ctx:     r.Context(),
		request: r,
		who:     who,
		now:     c.config.Now(),
		place:   at,
		answers: map[string]any{},
		oldest:  new(int64),
	}
}

func (p *page) with(data any) *page {
	out := *p
	out.Data = data
	return &out
}

// show serves a page, or with ?panel=NAME one panel of it.
func (c *Console) show(at place) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		who := c.member(w, r)
		if who == nil {
			return
		}
		p := c.page(r, who, at)
		if name := r.URL.Query().Get("panel"); name != "" {
			if c.templates.Lookup(at.template+"/"+name) == nil && name != "status" {
				c.fail(w, r, who, api.NotFound.Errorf("cannot find panel %q of this page", name))
				return
			}
			c.send(w, r, http.StatusOK, []byte(p.Panel(name)))
			return
		}
		if err := p.subject(); err != nil {
			c.fail(w, r, who, err)
			return
		}
		c.write(w, r, http.StatusOK, p, at.template+".html")
	})
}

// write makes an answer of a template in memory, so that no page ends in its middle.
func (c *Console) write(w http.ResponseWriter, r *http.Request, status int, p *page, template string) {
	var b bytes.Buffer
	if err := c.templates.ExecuteTemplate(&b, template, p); err != nil {
		if p.ctx.Err() == nil {
			c.config.Log.Error("cannot make page", "page", r.Pattern, "error", err)
		}
		const text = "cannot show this page: internal error; the controller's journal says more"
		http.Error(w, text, http.StatusInternalServerError)
		return
	}
	c.send(w, r, status, b.Bytes())
}

func (c *Console) send(w http.ResponseWriter, r *http.Request, status int, text []byte) {
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Vary", "Accept-Encoding")
	if takesGzip(r) {
		h.Set("Content-Encoding", "gzip")
		text = compress(text, 5)
	}
	h.Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	w.Write(text) // the browser is gone if this fails
}

// panels are the parts of pages that fetch themselves, with the kinds of record whose changes they show.
func panels() map[string]string {
	return map[string]string{
		"status":        "alarm update host",
		"site/needs":    "alarm host update",
		"site/hosts":    "host alarm",
		"site/services": "host alarm",
		"hosts/list":    "host alarm",
		"host/state":    "host alarm",
		"host/software": "host",
		"host/machine":  "host",
		"host/hardware": "inventory",

		"services/list":  "host alarm",
		"service/state":  "host alarm",
		"service/parts":  "host",
		"service/access": "site",

		"alarms/list": "alarm",
		"alarm/state": "alarm",

		"events/list": "event audit",
		"site/events": "event audit",

		"configuration/set":     "audit",
		"configuration/history": "audit",

		"updates/running":  "update",
		"updates/releases": "release site",
		"updates/past":     "update",

		"access/list": "",
	}
}

// Panel makes one panel. If it cannot be made, it says why.
func (p *page) Panel(name string) template.HTML {
	full := name
	if name != "status" {
		full = p.place.template + "/" + name
	}
	var b bytes.Buffer
	if err := p.console.templates.ExecuteTemplate(&b, full, p); err != nil {
		b.Reset()
		if err := p.console.templates.ExecuteTemplate(&b, "failed", p.problem(err)); err != nil {
			return ""
		}
	}
	query := p.request.URL.Query()
	query.Set("panel", name)
	frame := struct {
		Name, Label, From, Kinds string
		Body                     template.HTML
	}{Name: name, From: p.request.URL.Path + "?" + query.Encode(), Kinds: panels()[full]}
	frame.Body = template.HTML(b.String()) // a template made it
	if name == "status" {
		frame.Label = "Status"
	}
	var out bytes.Buffer
	if err := p.console.templates.ExecuteTemplate(&out, "panel", frame); err != nil {
		return ""
	}
	return template.HTML(out.String())
}

// subject reads what the page is about, so that one that does not exist is an error of the whole page.
func (p *page) subject() error {
	switch p.place.template {
	case "host":
		h, err := p.Host()
		if err != nil {
			return err
		}
		p.place.title = h.Name
	case "alarm":
		a, err := p.Alarm()
		if err != nil {
			return err
		}
		p.place.title = cmp.Or(a.Title, a.Kind)
	case "service":
		s, err := p.Service()
		if err != nil {
			return err
		}
		p.place.title = s.Name
	case "edit":
		if err := p.mayConfigure(); err != nil {
			return err
		}
		_, err := p.Draft()
		return err
	}
	return nil
}

// get asks the API once in a request.
func get[T any](p *page, path string) (*T, error) {
	return once(p, path, func() (*T, error) {
		out := new(T)
		return out, p.console.config.API.Call(p.ctx, p.who, http.MethodGet, path, nil, out)
	})
}

// once works something out for the first of the panels that show it.
func once[T any](p *page, name string, work func() (T, error)) (T, error) {
	type answer struct {
		value T
		err   error
	}
	if known, ok := p.answers[name].(answer); ok {
		return known.value, known.err
	}
	value, err := work()
	p.answers[name] = answer{value, err}
	return value, err
}

// seen notes from which revision on the page must follow changes.
func (p *page) seen(revision int64) {
	if revision > 0 && (*p.oldest == 0 || revision < *p.oldest) {
		*p.oldest = revision
	}
}

// list returns all objects of a list that the API gives in pages.
func list[T any](p *page, path string) (items []T, err error) {
	query, after := "?", ""
	if strings.Contains(path, "?") {
		query = "&"
	}
	for {
		part, err := get[api.List[T]](p, path+query+"limit=2000&after="+url.QueryEscape(after))
		if err != nil {
			return nil, err
		}
		p.seen(part.Revision)
		items = append(items, part.Items...)
		if after = part.Next; after == "" {
			return items, nil
		}
	}
}

// The following are for the frame.

// Title is that of the browser's window.
func (p *page) Title() string { return p.place.title }

// Path is that of the page.
func (p *page) Path() string { return p.request.URL.EscapedPath() }

// Again is the address at which another controller shows this page; for a form that has none, that of its site.
func (p *page) Again() string {
	look := p.request.Clone(p.ctx)
	look.Method = http.MethodGet
	if _, pattern := p.console.mux.Handler(look); pattern == "/" {
		return "/"
	}
	return p.request.URL.RequestURI()
}

// Section is where the page belongs in the navigation.
func (p *page) Section() string { return p.place.section }

// Sections are the navigation.
func (p *page) Sections() []section { return sections() }

// Build names the files and pages of this program.
func (p *page) Build() string { return p.console.files.build }

// Who signed in; nil if nobody did.
func (p *page) Who() *api.Session { return p.who }

// Clock is the time at the site.
func (p *page) Clock() string { return p.now.Local().Format("15:04:05") }

// Now is the time at which the page was made, for scripts.
func (p *page) Now() string { return p.now.UTC().Format(time.RFC3339Nano) }

// Revision is that from which a page follows changes.
func (p *page) Revision() int64 { return *p.oldest }

// Zone is that of all times on the page.
func (p *page) Zone() string { return p.now.Local().Format("MST") }

// SiteName is that of the site; empty if it has none yet.
func (p *page) SiteName() string {
	if p.who == nil {
		return ""
	}
	site, err := get[api.Site](p, "/v1/site")
	if err != nil {
		return ""
	}
	return site.Name
}

// Verb is the roost command that shows the same.
func (p *page) Verb() string { return p.fill(p.place.verb, same) }

// Call is the same in the API.
func (p *page) Call() string {
	return cmp.Or(p.place.method, http.MethodGet) + " " + p.fill(p.place.call, escape)
}

func same(text string) string   { return text }
func escape(text string) string { return url.PathEscape(text) }

func (p *page) fill(text string, escape func(string) string) string {
	for _, name := range []string{"host", "service", "alarm", "update", "release", "revision"} {
		text = strings.ReplaceAll(text, "{"+name+"}", escape(p.request.PathValue(name)))
	}
	return text
}

// one returns a path of the API with the name that the page's address has.
func (p *page) one(format, name string) string {
	return fmt.Sprintf(format, url.PathEscape(p.request.PathValue(name)))
}
