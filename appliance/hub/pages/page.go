package pages

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/console/web"
)

// perPage is the number of items that a list shows.
const perPage = 50

// page is the template data for one request.
type page struct {
	api     API
	request *http.Request

	Fleet                string
	Person               *api.Person // nil: not signed in
	Title, Section, Verb string
	OIDC                 bool
	Now                  time.Time
	Status               *api.FleetStatus // nil on error pages
	Live                 bool             // the page reloads itself
	Data                 any
}

func (p *Pages) page(r *http.Request, at route) *page {
	out := &page{api: p.config.API, request: r, Section: at.section, OIDC: p.config.OIDC, Now: p.config.Now()}
	out.Fleet, out.Person = p.config.API.Caller(r)
	out.Title = cmp.Or(at.title, r.PathValue("name"))
	out.Verb = strings.ReplaceAll(at.verb, "{name}",
		r.PathValue("name"))
	return out
}

type section struct{ Name, Path string }

// Sections returns the navigation, which links to the first route of each section.
func (p *page) Sections() (all []section) {
	for _, r := range routes() {
		if r.section != "" && !slices.ContainsFunc(all, func(s section) bool { return s.Name == r.section }) {
			all = append(all, section{r.section, strings.TrimSuffix(r.path, "{$}")})
		}
	}
	return all
}

// Query returns a parameter of the request.
func (p *page) Query(name string) string { return p.request.FormValue(name) }

// Refusal returns why the form that led to this page has had no effect, or nil.
func (p *page) Refusal() *web.Refusal { return web.RefusalOf(p.request) }

// URI returns the page's own path and query.
func (p *page) URI() string { return p.request.URL.RequestURI() }

// With returns the page's URI with one parameter changed, and on its first page unless that parameter is after.
func (p *page) With(name, value string) string {
	query := p.request.URL.Query()
	query.Del("after")
	query.Del(name)
	if name == "kind" { // a title is that of one kind
		query.Del("title")
	}
	if value != "" {
		query.Set(name, value)
	}
	return (&url.URL{Path: p.request.URL.Path, RawQuery: query.Encode()}).String()
}

// search is the search field of a page.
type search struct{ Name, Label, Example, Button string }

// Search returns the page's search field, or nil.
func (p *page) Search() *search {
	switch path := p.request.URL.Path; {
	case path == "/sites", path == "/alarms", p.Section == "Applications":
		return &search{"select", "Selector", "berlin, or group=shops,state=silent", "Filter"}
	case path == "/releases":
		return &search{"q", "Package", "openssl<3.5.4", "Find package"}
	case path == "/search":
		return &search{"q", "Name", "Name of a site or a page", "Search"}
	}
	return nil
}

// PollSeconds returns the time between the reloads of a live page. A search is too expensive to repeat often.
func (p *page) PollSeconds() int {
	if p.Query("q") != "" {
		return 60
	}
	return 5
}

// ShortName returns the user's name without the prefix and the subject of an OIDC user.
func (p *page) ShortName() string {
	name, _, _ := strings.Cut(strings.TrimPrefix(p.Person.Name, "oidc:"), "/")
	return name
}

// MayOperate reports whether the user may change anything.
func (p *page) MayOperate() bool { return api.RoleRank(p.Person.Role) >= api.RoleRank("operator") }

// name returns the escaped name in the path.
func (p *page) name() string { return url.PathEscape(p.request.PathValue("name")) }

// get calls the API with the given parameters of the page's own request.
func get[T any](p *page, path string, parameters ...string) (out T, err error) {
	query := url.Values{"limit": {strconv.Itoa(perPage)}}
	for _, parameter := range parameters {
		name, value, fixed := strings.Cut(parameter, "=")
		if !fixed {
			value = p.Query(name)
		}
		query.Set(name, value)
	}
	err = p.api.Call(p.request, http.MethodGet, path+"?"+query.Encode(), nil, &out)
	return out, err
}

func (p *page) post(path string, in, out any) error {
	return p.api.Call(p.request, http.MethodPost, path, in, out)
}
