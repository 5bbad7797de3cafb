package console

import (
	"net/http"
	"net/http/httptest"
	"regexp"
)

// TypedCall is the API call of an action for which the user must type a name.
type TypedCall struct {
	Method, Path string
	Body         any
}

// TypedCalls returns the calls of all such actions.
func TypedCalls() (calls []TypedCall) {
	h := healthy()
	c := New(Config{API: h, Sessions: h, Unknown: http.NotFoundHandler(), Now: clockOfTests})
	placeholder := regexp.MustCompile(`\{\w+\}`)
	for _, a := range actions() {
		if a.typed {
			p := c.page(httptest.NewRequest(http.MethodPost, "/", nil), h.session(), a.route())
			path := placeholder.ReplaceAllString(p.route.call, "x")
			calls = append(calls, TypedCall{p.route.method, path, a.request(p)})
		}
	}
	return calls
}
