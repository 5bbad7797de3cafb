package console

import (
	"cmp"
	"net/http"
)

// Equivalent is a page or button of the console, with the command and the API call that do the same. Each may contain
// placeholders such as {host}.
type Equivalent struct {
	Path string
	Verb string // may be empty
	Call string // method and path
}

// Equivalents returns all pages and buttons, so that a test can list what only the command line does.
func Equivalents() []Equivalent {
	all := []Equivalent{
		{"/configuration/edit", configureRoute().verb, "PUT " + configureRoute().call},
		{"/sessions/{session}/end", "roost session end ID", "POST /v1/sessions/{session}/end"},
	}
	all = append(all, backupEquivalents()...)
	all = append(all, captureEquivalent())
	for _, r := range routes() {
		all = append(all, Equivalent{r.path, r.verb, cmp.Or(r.method, http.MethodGet) + " " + r.call})
	}
	for _, a := range actions() {
		r := a.route()
		all = append(all, Equivalent{a.path, r.verb, r.method + " " + r.call})
	}
	return all
}

// Pages returns the patterns of all pages and confirmations, so that a benchmark can load each.
func Pages() (patterns []string) {
	for _, r := range routes() {
		patterns = append(patterns, r.path)
	}
	for _, a := range actions() {
		if a.effect != nil {
			patterns = append(patterns, a.path)
		}
	}
	return patterns
}
