package server

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/console"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/store"
	"roost/images"
)

// browse sends a request as a browser does that has no certificate, but may have a session.
func (o *office) browse(method, path, session string, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, nil)
	r.RemoteAddr = "10.0.0.9:1234"
	r.TLS = o.callers["nobody"]
	r.Header.Set("Accept", "text/html")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	if session != "" {
		r.AddCookie(&http.Cookie{Name: "__Host-roost", Value: session})
	}
	w := httptest.NewRecorder()
	o.handler.ServeHTTP(w, r)
	return w
}

// ticket is the address that lets a browser in as somebody.
func (o *office) ticket(caller, role string) string {
	o.t.Helper()
	w := o.call(caller, http.MethodPost, "/v1/operator/ticket", `{"role":"`+role+`"}`)
	var t api.Ticket
	if err := json.Unmarshal(w.Body.Bytes(), &t); err != nil || w.Code != http.StatusOK || t.Certificate == "" {
		o.t.Fatalf("%v in %d %s", err, w.Code, w.Body)
	}
	return "/enter/" + t.Ticket
}

// signIn returns the secret of a new session.
func (o *office) signIn(caller, role string) string {
	o.t.Helper()
	w := o.browse(http.MethodPost, o.ticket(caller, role), "")
	if w.Code != http.StatusSeeOther || len(w.Result().Cookies()) != 1 {
		o.t.Fatalf("%d %s", w.Code, w.Body)
	}
	c := w.Result().Cookies()[0]
	if !c.Secure || !c.HttpOnly || c.SameSite != http.SameSiteStrictMode || c.Path != "/" || c.Domain != "" ||
		c.MaxAge != 12*3600 {
		o.t.Errorf("the cookie is %v", c)
	}
	return c.Value
}

// TestSignIn: a ticket lets one browser in, and not before somebody wants it to.
func TestSignIn(t *testing.T) {
	o := newOffice(t)
	if w := o.browse(http.MethodGet, "/", ""); w.Code != http.StatusUnauthorized ||
		!strings.Contains(w.Body.String(), "roost console") {
		t.Errorf("a stranger gets %d %s", w.Code, w.Body)
	}
	link := o.ticket("operator", "")
	for range 2 { // looking does not use it up
		w := o.browse(http.MethodGet, link, "")
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "Sign in as operator?") ||
			len(w.Result().Cookies()) > 0 {
			t.Errorf("the link shows %d %s", w.Code, w.Body)
		}
	}
	if w := o.browse(http.MethodPost, link, "", "Sec-Fetch-Site", "cross-site"); w.Code != http.StatusForbidden {
		t.Errorf("another site signs in: %d", w.Code)
	}
	session := o.signIn("operator", "")
	first := o.browse(http.MethodPost, link, session) // takes the place of the other session
	if again := o.browse(http.MethodPost, link, ""); first.Code != http.StatusSeeOther ||
		again.Code != http.StatusForbidden {
		t.Errorf("a ticket lets in with %d, and then with %d", first.Code, again.Code)
	}
	if w := o.browse(http.MethodGet, "/", session); w.Code != http.StatusUnauthorized {
		t.Errorf("the session that was replaced gets %d", w.Code)
	}
	session = first.Result().Cookies()[0].Value
	if w := o.browse(http.MethodGet, "/", session); w.Code != http.StatusOK ||
		!strings.Contains(w.Body.String(), "lab") {
		t.Errorf("who signed in gets %d %s", w.Code, w.Body)
	}
	thief := httptest.NewRequest(http.MethodGet, "/", nil)
	thief.RemoteAddr = "10.0.0.10:1234"
	thief.TLS = o.callers["nobody"]
	thief.AddCookie(&http.Cookie{Name: "__Host-roost", Value: session})
	got := httptest.NewRecorder()
	o.handler.ServeHTTP(got, thief)
	if got.Code != http.StatusUnauthorized {
		t.Errorf("who copied the cookie to another computer gets %d", got.Code)
	}
	if w := o.browse(http.MethodPost, "/leave", session); w.Code != http.StatusSeeOther {
		t.Errorf("signing out: %d", w.Code)
	}
	if w := o.browse(http.MethodGet, "/", session); w.Code != http.StatusUnauthorized {
		t.Errorf("who signed out gets %d", w.Code)
	}
}

// TestSessionsHaveTheRightsOfTheirOperator, or fewer, and no right at all that goes with a certificate.
func TestSessionsHaveTheRightsOfTheirOperator(t *testing.T) {
	o := newOffice(t)
	reads := o.signIn("admin", "reader")
	who, err := o.server.config.Trust.Session(t.Context(), reads)
	if err != nil || who.Operator != "admin" || who.Role != "reader" {
		t.Fatalf("%+v, %v", who, err)
	}
	calls := consoleAPI{o.server, o.handler}
	post := func(who *api.Session, path string) error {
		return calls.Call(t.Context(), who, http.MethodPost, path, struct{}{}, nil)
	}
	if err := post(who, "/v1/hosts/host/unlock"); !api.Denied.In(err) {
		t.Errorf("an admin who signed in to read unlocks a host: %v", err)
	}
	who, err = o.server.config.Trust.Session(t.Context(), o.signIn("operator", "admin"))
	if err != nil ||
		who.Role != "operator" {
		t.Errorf("an operator signed in as admin gets %+v, %v", who, err)
	}
	for _, path := range []string{"/v1/operator/certificate", "/v1/operator/ticket", "/v1/node/report"} {
		if err := post(who, path); !api.Denied.In(err) {
			t.Errorf("%s through the console: %v", path, err)
		}
	}
	if w := o.browse(http.MethodGet, "/v1/hosts", reads); w.Code != http.StatusForbidden {
		t.Errorf("the cookie opens the API: %d", w.Code)
	}
}

// TestSessionsEndWithTheirOperator, for good: who is added again begins anew.
func TestSessionsEndWithTheirOperator(t *testing.T) {
	o := newOffice(t)
	session := o.signIn("reader", "")
	var site api.Site
	if err := json.Unmarshal(o.call("admin", http.MethodGet, "/v1/site", "").Body.Bytes(), &site); err != nil {
		t.Fatal(err)
	}
	var key images.Digest
	for k, name := range site.Operators {
		if name == "reader reader" {
			key = k
		}
	}
	if w := o.call("admin", http.MethodDelete, "/v1/site/operators/"+string(key), ""); w.Code != http.StatusOK {
		t.Fatalf("%d %s", w.Code, w.Body)
	}
	if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, &site)
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if w := o.browse(http.MethodGet, "/", session); w.Code != http.StatusUnauthorized {
		t.Errorf("the session came back with its operator: %d", w.Code)
	}
}

// TestProgramsGetProblems: they get what they got before there was a console.
func TestProgramsGetProblems(t *testing.T) {
	o := newOffice(t)
	w := o.browse(http.MethodGet, "/nothing", "", "Accept", "*/*")
	if w.Code != http.StatusNotFound || w.Header().Get("Content-Type") != "application/problem+json" {
		t.Errorf("%d %s", w.Code, w.Header())
	}
}

// TestConsoleLeavesConnection: who shows a certificate is known by it, also on a connection over which the console
// was read before.
func TestConsoleLeavesConnection(t *testing.T) {
	o := newOffice(t)
	connection := withConnIdentity(t.Context(), nil)
	_ = consoleAPI{o.server, o.handler}.Call(connection, &api.Session{Source: "10.0.0.1"}, http.MethodGet, "/v1/hosts",
		nil, nil) // refused
	r := httptest.NewRequestWithContext(connection, http.MethodGet, "/v1/hosts", nil)
	r.TLS = o.callers["reader"]
	w := httptest.NewRecorder()
	o.handler.ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		t.Errorf("the reader gets %d: %s", w.Code, w.Body)
	}
}

// TestOtherSitesCannotUseCertificates: a browser shows its certificate whichever page makes it send a request.
func TestOtherSitesCannotUseCertificates(t *testing.T) {
	o := newOffice(t)
	r := httptest.NewRequest(http.MethodPost, "/v1/events", strings.NewReader(`{"text":"it was me"}`))
	r.RemoteAddr = "10.0.0.9:1234"
	r.TLS = o.callers["operator"]
	r.Header.Set("Sec-Fetch-Site", "cross-site")
	r.Header.Set("Origin", "https://elsewhere.example")
	w := httptest.NewRecorder()
	o.handler.ServeHTTP(w, r)
	if w.Code != http.StatusForbidden {
		t.Errorf("%d %s", w.Code, w.Body)
	}
}

// TestConsoleStreamsNeedTheRole: journals and backups have the same authorization in a browser as in the API.
func TestConsoleStreamsNeedTheRole(t *testing.T) {
	o := newOffice(t)
	const allowed, denied = "not polling for requests", "it needs the role operator"
	for _, c := range [][3]string{
		{"reader", "", denied}, {"admin", "reader", denied}, {"operator", "", allowed},
	} {
		session := o.signIn(c[0], c[1])
		for _, path := range []string{"/hosts/host/logs", "/hosts/host/logs/stream"} {
			if w := o.browse(http.MethodGet, path, session); !strings.Contains(w.Body.String(), c[2]) {
				t.Errorf("%s as %q: %d %s", path, c[:2], w.Code, w.Body)
			}
		}
		if w := o.browse(http.MethodPost, "/backups/download", session); w.Code != http.StatusForbidden ||
			!strings.HasPrefix(w.Header().Get("Content-Type"), "text/html") {
			t.Errorf("a backup as %q: %d %s", c[:2], w.Code, w.Header())
		}
	}
	w := o.browse(http.MethodGet, "/hosts/host/logs/stream", "")
	if !strings.HasPrefix(w.Body.String(), "event: over") {
		t.Errorf("without a session: %s", w.Body)
	}
}

// TestScreenGuards: only an operator opens the screen of a VM, and only from the console's own pages.
func TestScreenGuards(t *testing.T) {
	o := newOffice(t)
	for _, c := range []struct{ caller, origin, want string }{
		{"reader", "https://example.com", "it needs the role operator"},
		{"operator", "https://example.com:6080", "ross-origin requests are not allowed"},
		{"operator", "null", "ross-origin requests are not allowed"},
		{"operator", "https://example.com", "the site does not run OpenStack"},
	} {
		w := o.browse(http.MethodGet, "/workloads/vms/web/screen/socket", o.signIn(c.caller, ""),
			"Upgrade", "websocket", "Origin", c.origin)
		if !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
	w := o.browse(http.MethodPost, o.ticket("operator", "")+"?screen=//example.org/a", "")
	if got := w.Header().Get("Location"); got != "/workloads/vms/%2F%2Fexample.org%2Fa/screen" {
		t.Errorf("the link leads to %s", got)
	}
}

// TestEveryFormIsProtected submits each form of the console without a session, from another site, and with too low a
// role for its API route.
func TestEveryFormIsProtected(t *testing.T) {
	o := newOffice(t)
	sessions := map[access]string{}
	for _, role := range []access{reader, operator, admin} {
		sessions[role] = o.signIn(string(role), "")
	}
	for _, e := range console.Equivalents() {
		method, call, _ := strings.Cut(e.Call, " ")
		call, _, _ = strings.Cut(call, "?")
		if e.Path != "/backups/download" && method == http.MethodGet || strings.HasSuffix(e.Path, "/logs") {
			continue // a page
		}
		path := pathParameter.ReplaceAllString(e.Path, "host")
		if w := o.browse(http.MethodPost, path, ""); w.Code != http.StatusUnauthorized {
			t.Errorf("%s without a session: %d", path, w.Code)
		}
		w := o.browse(http.MethodPost, path, sessions[admin], "Sec-Fetch-Site", "same-site")
		if w.Code != http.StatusForbidden {
			t.Errorf("%s from another origin: %d", path, w.Code)
		}
		i := slices.IndexFunc(o.server.routes, func(r route) bool {
			return r.Method == method && matchesPattern(r.Path, call)
		})
		if i < 0 {
			t.Fatalf("%s calls %s, which does not exist", path, e.Call)
		}
		for role, session := range sessions {
			if rank(role) >= rank(o.server.routes[i].access) {
				continue
			}
			if w := o.browse(http.MethodPost, path, session); w.Code != http.StatusForbidden {
				t.Errorf("%s as %s: %d", path, role, w.Code)
			}
		}
	}
}

// TestLogsOfAHostAreText relays a line with markup and one of a megabyte from a host to the Logs page.
func TestLogsOfAHostAreText(t *testing.T) {
	o := newOffice(t)
	journals := remote.NewBroker(o.store, time.Minute, nil)
	o.server.config.Remote = journals
	var lines bytes.Buffer
	for _, message := range []string{"<script>alert(1)</script>", strings.Repeat("x", 1<<20), "the last line"} {
		json.NewEncoder(&lines).Encode(api.JournalLine{Message: message})
	}
	var host sync.WaitGroup
	defer host.Wait()
	host.Go(func() {
		if request := journals.Await(t.Context(), "host", time.Minute); request != nil {
			o.call("host", http.MethodPost, "/v1/node/journal/"+request.ID, lines.String())
		}
	})
	page := o.browse(http.MethodGet, "/hosts/host/logs", o.signIn("operator", "")).Body.String()
	for _, want := range []string{"&lt;script&gt;alert(1)", "more bytes", "the last line"} {
		if !strings.Contains(page, want) || len(page) > 32<<10 {
			t.Errorf("there is no %q in %d bytes: %.9000s", want, len(page), page)
		}
	}
}
