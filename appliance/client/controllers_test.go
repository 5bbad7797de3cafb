package client

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"roost/appliance/api"
)

// controller is a server that notes what reaches it.
type controller struct {
	url string

	mu    sync.Mutex // guards heard
	heard []string   // method, path and body
}

// controller starts a server. It gives one answer after the other, and the last of them from then on.
func (a *authority) controller(answers ...http.HandlerFunc) *controller {
	c := &controller{}
	c.url = a.serve(ServerName, true, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		c.mu.Lock()
		c.heard = append(c.heard, strings.TrimSpace(r.Method+" "+r.URL.Path+" "+string(body)))
		answer := answers[min(len(c.heard), len(answers))-1]
		c.mu.Unlock()
		answer(w, r)
	})).URL
	return c
}

func (c *controller) want(t *testing.T, requests ...string) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Equal(c.heard, requests) {
		t.Errorf("controller heard %q, want %q", c.heard, requests)
	}
}

// refer answers that another controller is active, or that none is.
func refer(to string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusMisdirectedRequest)
		fmt.Fprintf(w, `{"status":421,"kind":"misdirected","detail":"not here","controller":%q}`, to)
	}
}

func newClient(t *testing.T, a *authority, urls ...string) *Client {
	t.Helper()
	c, err := New(Config{URL: urls[0], URLs: urls, Root: a.pem()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// gone is the URL of a controller that is off.
func (a *authority) gone() string {
	server := a.serve(ServerName, true, http.HandlerFunc(site))
	server.Close()
	return server.URL
}

// hanging is the URL of a controller whose kernel accepts connections, and whose program does not run.
func hanging(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return "https://" + listener.Addr().String()
}

// TestAnotherControllerAnswers: while the first one is off or hangs, the next one gets the requests, changes too.
func TestAnotherControllerAnswers(t *testing.T) {
	a := newAuthority(t)
	foreign := newAuthority(t).controller(site)
	for name, first := range map[string]string{"off": a.gone(), "hangs": hanging(t), "of another site": foreign.url} {
		second := a.controller(site)
		c := newClient(t, a, first, second.url)
		if _, err := c.SetCurrent(t.Context(), "x"); err != nil {
			t.Errorf("the first is %s: %v", name, err)
		}
		if _, err := c.Site(t.Context()); err != nil || c.URL() != second.url {
			t.Errorf("the first is %s: the client is at %s, %v", name, c.URL(), err)
		}
		second.want(t, `PUT /v1/site/current {"release":"x"}`, "GET /v1/site")
	}
	foreign.want(t)
}

// TestNoControllerAnswers: the error names all that were tried, and why each was not good enough.
func TestNoControllerAnswers(t *testing.T) {
	a := newAuthority(t)
	gone := a.gone()
	foreign := newAuthority(t).controller(site)
	_, err := newClient(t, a, gone, foreign.url).Site(t.Context())
	for _, part := range []string{
		"cannot reach controller", gone + ": ", "refused", foreign.url + ": ", "certificate",
	} {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("%q is missing in: %v", part, err)
		}
	}
	foreign.want(t)
}

// TestActiveController: a change that a controller refuses goes to the one that it names, and the client stays there.
// While none is named, it asks again.
func TestActiveController(t *testing.T) {
	a := newAuthority(t)
	active := a.controller(site)
	first := a.controller(refer(active.url))
	c := newClient(t, a, first.url)
	for range 2 {
		if _, err := c.SetCurrent(t.Context(), "x"); err != nil {
			t.Fatal(err)
		}
	}
	const request = `PUT /v1/site/current {"release":"x"}`
	first.want(t, request)
	active.want(t, request, request)

	electing := a.controller(refer(""), refer(active.url))
	c = newClient(t, a, electing.url)
	if url, err := c.Active(t.Context()); err != nil || url != active.url {
		t.Errorf("%s is active, %v", url, err)
	}
	electing.want(t, "GET /v1/site/status", "GET /v1/site/status")
}

// TestHeadFindsTheActiveController: a push begins with HEAD, whose response cannot name the active controller.
func TestHeadFindsTheActiveController(t *testing.T) {
	a := newAuthority(t)
	active := a.controller(site)
	first := a.controller(refer(active.url))
	response, err := (&http.Client{Transport: newClient(t, a, first.url).Transport()}).Head(first.url + "/v2/a")
	if err != nil || response.StatusCode != http.StatusOK {
		t.Fatalf("got %v, %v", response, err)
	}
	active.want(t, "HEAD /v2/a")
}

// TestStreamsBeginAtTheActiveController: what cannot be sent twice is not sent to a controller that refers to another.
func TestStreamsBeginAtTheActiveController(t *testing.T) {
	a := newAuthority(t)
	active := a.controller(site)
	first := a.controller(refer(active.url))
	c := newClient(t, a, first.url, active.url)
	if err := c.Respond(t.Context(), "1", io.MultiReader(strings.NewReader("line")), io.Discard); err != nil {
		t.Fatal(err)
	}
	first.want(t, "GET /v1/site/status")
	active.want(t, "GET /v1/site/status", "POST /v1/node/journal/1 line")
}

// TestNothingHappensTwice: when a connection breaks under a request, only one that reads is sent again.
func TestNothingHappensTwice(t *testing.T) {
	a := newAuthority(t)
	breaking := a.controller(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	second := a.controller(site)
	c := newClient(t, a, breaking.url, second.url)
	if _, err := c.SetCurrent(t.Context(), "x"); err == nil {
		t.Error("nobody knows what became of the change, and there is no error")
	}
	breaking.want(t, `PUT /v1/site/current {"release":"x"}`)
	second.want(t)
	if _, err := c.Site(t.Context()); err != nil {
		t.Error(err)
	}
	breaking.want(t, `PUT /v1/site/current {"release":"x"}`, "GET /v1/site")
	second.want(t, "GET /v1/site")
}

// TestWatchGoesOnElsewhere: a watch whose controller goes away is resumed at another one.
func TestWatchGoesOnElsewhere(t *testing.T) {
	a := newAuthority(t)
	event := func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "id: 6\nevent: host\ndata: {\"revision\":6,\"id\":%q}\n\n", r.Header.Get("Last-Event-ID"))
	}
	first := a.serve(ServerName, true, http.HandlerFunc(event))
	second := a.controller(event)
	enough := errors.New("enough")
	var after []string
	err := newClient(t, a, first.URL, second.url).Watch(t.Context(), 5, nil, func(e api.Event) error {
		after = append(after, e.ID)
		if len(after) == 2 {
			return enough
		}
		go first.Close()
		return nil
	})
	if !errors.Is(err, enough) || !slices.Equal(after, []string{"5", "6"}) {
		t.Errorf("asked after %q: %v", after, err)
	}
	second.want(t, "GET /v1/watch")
}

// TestJournalGoesOnElsewhere: who follows a journal gets each line once when the controller goes away in the middle.
func TestJournalGoesOnElsewhere(t *testing.T) {
	a := newAuthority(t)
	line := func(at, text string) string {
		return fmt.Sprintf(`{"time":"2026-12-20T10:00:%sZ","message":%q}`+"\n", at, text)
	}
	second := a.controller(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, line("01.1", "one"), line("01.2", "two"), line("01.2", "three"), line("02", "four"))
	})
	first := a.controller(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, line("01.1", "one"), line("01.2", "two"))
		http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}, refer(second.url))
	var seen []string
	query := api.JournalQuery{Lines: 100, Follow: true}
	err := newClient(t, a, first.url, second.url).Journal(t.Context(), "h", query, func(l *api.JournalLine) error {
		seen = append(seen, l.Message)
		return nil
	})
	if err != nil || !slices.Equal(seen, []string{"one", "two", "three", "four"}) {
		t.Errorf("saw %q, %v", seen, err)
	}
	second.want(t, `POST /v1/hosts/h/journal {"since":"2026-12-20T10:00:01.2Z","follow":true}`)
}

// TestControllersAreKept: a person's context file holds the controllers that the site names, so the next command finds
// the site without the first one. What a release before reads in the file stays as it was.
func TestControllersAreKept(t *testing.T) {
	a := newAuthority(t)
	second := a.controller(site)
	var first string
	server := a.serve(ServerName, true, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(api.ControllersHeader, first+",no URL,"+second.url)
		site(w, r)
	}))
	first = server.URL
	file := filepath.Join(t.TempDir(), "lab.json")
	own := &Context{Site: "lab", URL: first, Root: string(a.pem())}
	own.Certificate, own.Key = a.person()
	if err := own.Save(file); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		c, err := Open(file)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Site(t.Context()); err != nil {
			t.Error(err)
		}
		c.Close()
		server.Close()
	}
	kept, _, err := Load(file)
	if err != nil || kept.URL != first || !slices.Equal(kept.Controllers, []string{first, second.url}) {
		t.Errorf("%s and %q are kept, %v", kept.URL, kept.Controllers, err)
	}
	if names, _ := os.ReadDir(filepath.Dir(file)); len(names) != 1 {
		t.Errorf("files are left over: %v", names)
	}
}

// TestCloseLeavesBusyConnections: a connection that is in use, and may be dead, gets no request after Close.
func TestCloseLeavesBusyConnections(t *testing.T) {
	a := newAuthority(t)
	from := make(chan string, 2)
	release := make(chan struct{})
	defer close(release)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from <- r.RemoteAddr
		if r.Method == http.MethodPut {
			<-release
		}
		if r.ProtoMajor == 2 { // in HTTP/1 no two requests share a connection anyway
			site(w, r)
		}
	}))
	server.TLS = a.settings(ServerName, true)
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	c := newClient(t, a, server.URL)
	go c.SetCurrent(t.Context(), "x")
	busy := <-from
	c.Close()
	if _, err := c.Site(t.Context()); err != nil {
		t.Fatal(err)
	}
	if <-from == busy {
		t.Error("the connection is used again")
	}
}

// TestSiblingFindsAddedControllers: a client that never got a response fails over to a controller that its sibling
// has learned of.
func TestSiblingFindsAddedControllers(t *testing.T) {
	a := newAuthority(t)
	first := a.gone()
	added := a.controller(site)
	reports := newClient(t, a, first)
	idle, err := New(Config{URL: first, Root: a.pem(), Sibling: reports})
	if err != nil {
		t.Fatal(err)
	}
	defer idle.Close()
	reports.controllers.observe(http.Header{api.ControllersHeader: {first + "," + added.url}})
	if _, err := idle.Site(t.Context()); err != nil {
		t.Error(err)
	}
}
