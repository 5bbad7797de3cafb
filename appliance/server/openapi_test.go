package server

import (
	"bytes"
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

// loadOpenAPI returns the document that the server serves, as parsed by an independent implementation.
func loadOpenAPI(t *testing.T, o *office) *openapi3.T {
	t.Helper()
	w := o.call("nobody", "GET", "/v1/openapi.json", "")
	document, err := openapi3.NewLoader().LoadFromData(w.Body.Bytes())
	if err != nil || w.Code != http.StatusOK {
		_, cause := OpenAPI()
		t.Fatalf("status %d: %v: %v", w.Code, err, cause)
	}
	return document
}

func TestOpenAPIIsValid(t *testing.T) {
	o := newOffice(t)
	document := loadOpenAPI(t, o)
	if err := document.Validate(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, r := range o.server.routes {
		operation := document.Paths.Value(r.Path).GetOperation(r.Method)
		if operation.OperationID != r.ID || operation.Extensions["x-access"] != string(r.access) {
			t.Errorf("%s %s is described as %+v", r.Method, r.Path, operation)
		}
	}
	update := document.Paths.Value("/v1/updates").Post.RequestBody.Value.Content.Get("application/json").Schema.Value
	if !update.Properties["finished"].Value.ReadOnly || update.Properties["parallelism"].Value.ReadOnly {
		t.Error("readOnly does not distinguish the fields that a request can set")
	}
	first, _ := OpenAPI()
	if second, _ := OpenAPI(); !bytes.Equal(first, second) {
		t.Error("the document is not deterministic")
	}
}

// TestOpenAPI checks that every operation, parameter, schema and property is described.
func TestOpenAPI(t *testing.T) {
	d, err := describe()
	if err != nil {
		t.Fatal(err)
	}
	for _, gap := range d.Gaps() {
		t.Error(gap)
	}
}

func TestEveryChangeHasAnAuditAction(t *testing.T) {
	for _, r := range New(Config{}).routes {
		if r.action == r.ID || (r.action == "") != (r.Method == http.MethodGet && !r.readsSecrets()) {
			t.Errorf("%s %s has the audit action %q", r.Method, r.Path, r.action)
		}
	}
}

func TestResponsesMatchTheirSchemas(t *testing.T) {
	o := newOffice(t)
	document := loadOpenAPI(t, o)
	if w := o.call("admin", "POST", "/v1/alarms", `{"name":"fan","text":"the fan is loud"}`); w.Code != http.StatusOK {
		t.Fatal(w.Body)
	}
	for _, path := range []string{
		"/v1/alarms", "/v1/alarm-overview", "/v1/alarm-kinds", "/v1/events", "/v1/audit", "/v1/site/operators",
		"/v1/updates", "/v1/releases", "/v1/receivers", "/v1/services", "/v1/sessions", "/v1/workloads",
	} {
		var value any
		if err := json.Unmarshal(o.call("admin", "GET", path, "").Body.Bytes(), &value); err != nil {
			t.Fatal(err)
		}
		s := document.Paths.Value(path).Get.Responses.Status(http.StatusOK).Value.Content.Get("application/json").Schema
		if err := s.Value.VisitJSON(value); err != nil {
			t.Errorf("%s: %.300v", path, err)
		}
	}
}

func TestMissingBody(t *testing.T) {
	o := newOffice(t)
	for _, r := range o.server.routes {
		if r.In == nil || rank(r.access) < 0 {
			continue
		}
		w := o.call("admin", r.Method, pathParameter.ReplaceAllString(r.Path, "nothing"), "")
		if refused := strings.Contains(w.Body.String(), "needs a JSON body"); refused == r.BodyOptional {
			t.Errorf("%s %s without a body: %d %s", r.Method, r.Path, w.Code, w.Body)
		}
		if r.Method == http.MethodPut && r.BodyOptional {
			t.Errorf("an empty request would reset %s", r.Path)
		}
	}
	if w := o.call("operator", "POST", "/v1/hosts/host/unlock", ""); w.Code != http.StatusOK {
		t.Errorf("unlock without a body: %d %s", w.Code, w.Body)
	}
}

// TestOptionsInTheQuery checks that an action does not run with its defaults if its options are in the wrong place.
func TestOptionsInTheQuery(t *testing.T) {
	o := newOffice(t)
	for _, test := range []struct {
		path, body string
		want       int
	}{
		{"/v1/hosts/host/restart?dryRun=true", "", http.StatusBadRequest},
		{"/v1/hosts/host/shutdown?dryRun=true", "", http.StatusBadRequest},
		{"/v1/releases/prune?dry=true", "", http.StatusBadRequest},
		{"/v1/operator/ticket?role=reader", "\n", http.StatusBadRequest},
		{"/v1/hosts/host/unlock?newer=true", "{}", http.StatusOK},
		{"/v1/hosts/host/restart?force=true", "", http.StatusOK},
	} {
		if w := o.call("admin", "POST", test.path, test.body); w.Code != test.want {
			t.Errorf("%s with body %q: %d %s", test.path, test.body, w.Code, w.Body)
		}
	}
}

func TestUnknownQueryParameter(t *testing.T) {
	o := newOffice(t)
	for query, want := range map[string]string{
		"severity=critical": "",
		"sevrity=critical":  `299 - "unknown query parameter 'sevrity' is ignored; did you mean 'severity'?"`,
		"%22%0A=1":          `299 - "unknown query parameter '%22%0A' is ignored"`,
	} {
		w := o.call("reader", "GET", "/v1/alarms?"+query, "")
		if got := w.Header().Get("Warning"); w.Code != http.StatusOK || got != want {
			t.Errorf("%s: status %d, Warning %q", query, w.Code, got)
		}
	}
}

func TestReference(t *testing.T) {
	page, err := Reference()
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| [Lock a host](#lock-a-host) | `POST /v1/hosts/{host}/lock` | operator |", "Request body, optional:",
		"\n### HostList\n", "pending, standing, ended",
	} {
		if !bytes.Contains(page, []byte(want)) {
			t.Errorf("the page does not contain %q", want)
		}
	}
	anchors := map[string]int{}
	for _, heading := range regexp.MustCompile(`(?m)^#+ (.*)$`).FindAllSubmatch(page, -1) {
		anchor := strings.NewReplacer(" ", "-", "'", "").Replace(strings.ToLower(string(heading[1])))
		anchors["(#"+anchor+")"]++
	}
	for _, target := range regexp.MustCompile(`\(#[^)]*\)`).FindAll(page, -1) {
		if n := anchors[string(target)]; n != 1 {
			t.Errorf("link %s matches %d headings", target, n)
		}
	}
	if again, _ := Reference(); !bytes.Equal(page, again) {
		t.Error("the page is not deterministic")
	}
	if !bytes.Contains(MetricsReference(), []byte("| `roost_hosts` | `phase`, `availability` | Number of hosts. |")) {
		t.Errorf("metrics:\n%s", MetricsReference())
	}
}
