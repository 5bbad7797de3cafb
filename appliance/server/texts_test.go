package server

import (
	"net/http"
	"strings"
	"testing"
)

func TestResponseTexts(t *testing.T) {
	o := newOffice(t)
	get := http.MethodGet
	post := http.MethodPost
	for _, c := range []struct{ caller, method, path, body, want string }{
		{"nobody", get, "/v1/hosts", "", "cannot do this without a client certificate: it needs an operator's"},
		{"stranger", get, "/v1/hosts", "", "cannot do this with a client certificate that is not valid for this site"},
		{"host", get, "/v1/hosts", "", "cannot do this as host/host: it needs an operator's"},
		{"reader", post, "/v1/alarms", "{}", "it needs the role operator, but the caller has the role reader"},
		{"operator", post, "/v1/alarms", `{"name":"leak"}`, "cannot raise alarm leak: it has no text"},
		{"operator", post, "/v1/events", "{}", "cannot log event: it has no text"},
		{"nobody", get, "/v1/site", "", `"controllers":[]`},
	} {
		if got := o.call(c.caller, c.method, c.path, c.body).Body.String(); !strings.Contains(got, c.want) {
			t.Errorf("%s %s as %s: got %s, want %q", c.method, c.path, c.caller, got, c.want)
		}
	}
	if got := o.call("reader", get, "/v1/watch?kinds=hosts", "").Body.String(); strings.Count(got, "alarm") != 1 {
		t.Errorf("want each kind once: %s", got)
	}
}
