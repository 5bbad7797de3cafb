package console

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

// ask requests a page as who signed in.
func ask(h *harbour, path string, headers ...string) *httptest.ResponseRecorder {
	c := New(Config{API: h, Sessions: h, Unknown: http.NotFoundHandler(), Now: clockOfTests})
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.Header.Set("Accept", "text/html")
	r.RemoteAddr = "127.0.0.1:1234"
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.AddCookie(&http.Cookie{Name: cookie, Value: "secret"})
	w := httptest.NewRecorder()
	c.ServeHTTP(w, r)
	return w
}

// TestSizes: a page comes in a moment over a bad line.
func TestSizes(t *testing.T) {
	const site, files = 12 << 10, 35 << 10
	if n := ask(broken(), "/", "Accept-Encoding", "gzip").Body.Len(); n > site {
		t.Errorf("the Site page has %d bytes, at most %d", n, site)
	}
	sum := 0
	for name, text := range readFiles().gzipped {
		if name != "LICENCES.txt" && name != "screen.js" { // other pages do not load them
			sum += len(text)
		}
	}
	if sum > files {
		t.Errorf("styles, scripts and icons have %d bytes, at most %d", sum, files)
	}
	t.Logf("styles, scripts and icons have %d bytes", sum)
}

// TestVerdict: the first sentence never says that all is well when it is not, or not known.
func TestVerdict(t *testing.T) {
	verdict := func(h *harbour) string {
		_, rest, _ := strings.Cut(ask(h, "/").Body.String(), "<h1 ")
		text, _, _ := strings.Cut(rest, "</h1>")
		return text[strings.LastIndex(text, ">")+1:]
	}
	off := machine("worker-0", "worker", 0)
	off.Availability = api.Offline
	known := alarm("a1", "host-offline", "Host is offline", api.Critical, off, "", "it is silent", "", time.Minute)
	known.Service = true
	known.Acknowledged = &api.Annotation{By: "operator/ben", Time: today}
	unknown := healthy()
	unknown.answers["GET /v1/alarms"] = errors.New("no answer")
	for want, h := range map[string]*harbour{
		"The site is healthy.": healthy(), "worker-0 is offline.": site([]*api.Host{off}, nil, nil), "": unknown,
		"A fault affects users. 5 items need attention.": broken(),
		"A fault affects users.":                         site([]*api.Host{off}, []*api.Alarm{known}, nil),
	} {
		if got := verdict(h); got != want {
			t.Errorf("the verdict is %q, want %q", got, want)
		}
	}
}

// TestOnePanelFails: it says why, and the others are there.
func TestOnePanelFails(t *testing.T) {
	h := healthy()
	h.answers["GET /v1/hosts/worker-0/links"] = errors.New("the disk caught fire")
	w := ask(h, "/hosts/worker-0")
	page := w.Body.String()
	if w.Code != http.StatusOK || !strings.Contains(page, "Slot A") ||
		!strings.Contains(page, "Cannot show this: internal error.") {
		t.Errorf("%d %s", w.Code, page)
	}
	if strings.Contains(page, "caught fire") {
		t.Error("the page shows what belongs into the journal")
	}
}

// TestEndOfEvents: after the last of them, the page does not say that there never were any.
func TestEndOfEvents(t *testing.T) {
	for _, path := range []string{"/events?before=3", "/events?before=3&q=anna"} {
		if page := ask(healthy(), path).Body.String(); !strings.Contains(page, "There is nothing older.") {
			t.Errorf("%s: %s", path, page)
		}
	}
}

// TestHostileNames: what a machine says of itself stays text, in pages and in panels alone.
func TestHostileNames(t *testing.T) {
	for _, path := range []string{"/", "/hosts", "/hosts/new-0b5e1100", "/?panel=needs",
		"/hosts/new-0b5e1100?panel=machine",
		"/hosts/new-0b5e1100/approve"} {
		page := ask(broken(), path).Body.String()
		if strings.Contains(page, "<img") || strings.Contains(page, "<script>") {
			t.Errorf("%s has an element that a machine wrote: %s", path, page)
		}
	}
}

// outage is a site that cannot say who has signed in.
type outage struct{ *harbour }

func (outage) Session(context.Context, string) (*api.Session, error) {
	return nil, api.Busy.Errorf("cannot reach the site's records: most of its controllers are away")
}

// TestOutage: nobody is told to sign in again because the site has lost its controllers.
func TestOutage(t *testing.T) {
	h := outage{healthy()}
	c := New(Config{API: h, Sessions: h, Unknown: http.NotFoundHandler(), Now: clockOfTests})
	for path, want := range map[string]string{"/": "most of its controllers are away", "/live": ""} {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		r.AddCookie(&http.Cookie{Name: cookie, Value: "secret"})
		w := httptest.NewRecorder()
		c.ServeHTTP(w, r)
		text := w.Body.String()
		if !strings.Contains(text, want) || strings.Contains(text, "Sign in") || strings.Contains(text, "over") {
			t.Errorf("%s: %d %s", path, w.Code, text)
		}
	}
}

// TestPanelsKeepTheirPage: whatever happens to the session, no panel becomes a page, or loads the one on which somebody
// types.
func TestPanelsKeepTheirPage(t *testing.T) {
	elsewhere := healthy()
	elsewhere.source = "10.9.9.9"
	for want, sessions := range map[int]Sessions{
		http.StatusUnauthorized: elsewhere, http.StatusServiceUnavailable: outage{healthy()},
	} {
		c := New(Config{API: healthy(), Sessions: sessions, Unknown: http.NotFoundHandler(), Now: clockOfTests})
		r := httptest.NewRequest(http.MethodGet, "/hosts?panel=list", nil)
		r.Header.Set("HX-Request", "true")
		r.AddCookie(&http.Cookie{Name: cookie, Value: "secret"})
		w := httptest.NewRecorder()
		c.ServeHTTP(w, r)
		if h := w.Header(); w.Code != want || h.Get("HX-Reswap") != "none" || h.Get("HX-Refresh") != "" {
			t.Errorf("%d %s, want %d", w.Code, h, want)
		}
	}
}

// TestActiveController: the way to it leads to a page that it has, with the hosts that were chosen.
func TestActiveController(t *testing.T) {
	h := healthy()
	elsewhere := &api.Problem{Kind: api.Misdirected, Status: 421, Controller: "https://10.77.0.3:7443"}
	h.answers["POST /v1/updates"] = elsewhere
	h.answers["POST /v1/hosts/worker-0/unlock"] = elsewhere
	const start = "/releases/kubernetes-ceph:2.2.0/start?some=yes&host=worker-0"
	for want, page := range map[string]string{
		start: ask(h, start).Body.String(), "/": press(h, "/hosts/worker-0/unlock", nil).Body.String(),
	} {
		link := `<a href="https://10.77.0.3:7443` + strings.ReplaceAll(want, "&", "&amp;") + `">`
		if !strings.Contains(page, link) {
			t.Errorf("there is no %s in %s", link, page)
		}
	}
}

// standby is a controller that cannot change the site.
type standby struct{ *harbour }

func (standby) EndSession(context.Context, string) error {
	return api.Misdirected.Errorf("cannot change the site here: another controller is active")
}

// TestLeaveStandby: who signs out leaves no session in the browser, whichever controller it is at.
func TestLeaveStandby(t *testing.T) {
	h := standby{healthy()}
	c := New(Config{API: h, Sessions: h, Unknown: http.NotFoundHandler(), Now: clockOfTests})
	r := httptest.NewRequest(http.MethodPost, "/leave", nil)
	r.AddCookie(&http.Cookie{Name: cookie, Value: "secret"})
	w := httptest.NewRecorder()
	c.ServeHTTP(w, r)
	if got := w.Result().Cookies(); len(got) != 1 || got[0].MaxAge >= 0 ||
		!strings.Contains(w.Body.String(), "is signed out") {
		t.Errorf("%d, %v, %s", w.Code, got, w.Body)
	}
}

// lost is a site that fails to read a ticket.
type lost struct{ *harbour }

func (lost) Ticket(context.Context, string) (*api.Session, error) {
	return nil, errors.New("no space left")
}

// TestTicketsStayOutOfTheJournal, which other operators read while a ticket still lets somebody in.
func TestTicketsStayOutOfTheJournal(t *testing.T) {
	var journal bytes.Buffer
	h := lost{healthy()}
	c := New(Config{
		API: h, Sessions: h, Unknown: http.NotFoundHandler(), Now: clockOfTests,
		Log: slog.New(slog.NewTextHandler(&journal, nil)),
	})
	c.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/enter/precious", nil))
	if text := journal.String(); !strings.Contains(text, "no space left") || strings.Contains(text, "precious") {
		t.Errorf("the journal says %s", text)
	}
}

func TestUnknownPages(t *testing.T) {
	for path, want := range map[string]int{
		"/nothing": 404, "/hosts/none": 404, "/?panel=none": 404, "/?panel=../host/state": 404, "/enter/bad": 403,
		"/static/x/none.js": 404, "/static/x/console.js": 200, "/hosts/..%2fsite": 404,
	} {
		if w := ask(healthy(), path); w.Code != want {
			t.Errorf("%s: %d, want %d", path, w.Code, want)
		}
	}
}

// TestHtmx: the script is the released one, whose digest stands here.
func TestHtmx(t *testing.T) {
	// dist/htmx.min.js of htmx.org 4.0.1
	const want = "a0abb04f2f45a1f89d1d4844023245537e5e6014c87b144553e0607b4cc32130"
	sum := sha256.Sum256(readFiles().plain["htmx.min.js"])
	if got := hex.EncodeToString(sum[:]); got != want {
		t.Errorf("htmx.min.js has the digest %s, want %s", got, want)
	}
}
