package hub_test

import (
	"context"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"path"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/link"
	"roost/appliance/rest"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// relay forwards the requests of the commands to the hub, as those of its admin, and counts them.
type relay struct {
	mu       sync.Mutex     // guards the fields below
	requests map[string]int // number of requests by the last element of their path
	gates    []*gate
}

// gate holds back the requests with a method and a prefix of their path, until a number of them are in flight.
type gate struct {
	request string
	missing int
	opened  chan struct{}
}

// gather adds a gate. A command that sends these requests one after the other fails with a timeout.
func (r *relay) gather(request string, n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.gates = append(r.gates, &gate{request: request, missing: n, opened: make(chan struct{})})
}

// arrive counts a request, and returns the channel of the gate that it must wait for, or nil.
func (r *relay) arrive(request *http.Request) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests[path.Base(request.URL.Path)]++
	for _, g := range r.gates {
		if g.missing > 0 && strings.HasPrefix(request.Method+" "+request.URL.Path, g.request) {
			g.missing--
			if g.missing == 0 {
				close(g.opened)
			}
			return g.opened
		}
	}
	return nil
}

// relay makes the commands use a relay. It responds to the paths with one of the prefixes as to unknown ones.
func (f *fixture) relay(missing ...string) *relay {
	out := &relay{requests: map[string]int{}}
	links := link.NewListener("link")
	own := tlsPair(must(certificate.SelfSign(f.HubKey, "hub", "x", time.Now())), f.HubKey)
	outer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, err := link.Accept(w, r, own, 0); err == nil {
			links.Offer(f.t.Context(), conn)
		}
	}))
	proxy := &httputil.ReverseProxy{
		Transport: f.admin.Transport(), FlushInterval: -1, Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "https"
			r.Out.URL.Host = link.Host
		},
	}
	inner := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if opened := out.arrive(r); opened != nil {
			select {
			case <-opened:
			case <-r.Context().Done():
				return
			}
		}
		for _, prefix := range missing {
			if strings.HasPrefix(r.URL.Path, prefix) {
				rest.Fail(w, api.NotFound.Errorf("cannot %s %s: no such route", r.Method, r.URL.Path))
				return
			}
		}
		proxy.ServeHTTP(w, r)
	})}
	go inner.Serve(links)
	f.t.Cleanup(func() { inner.Close(); outer.Close() })
	f.route.Dial = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, outer.Listener.Addr().String())
	}
	return out
}

// check compares the requests since the last check.
func (r *relay) check(t *testing.T, want map[string]int) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !maps.Equal(r.requests, want) {
		t.Errorf("got the requests %v, want %v", r.requests, want)
	}
	clear(r.requests)
}

// TestRequestsOfApply: only the calls, which are concurrent, grow with the number of sites. Each is audited.
func TestRequestsOfApply(t *testing.T) {
	const sites = 5
	f := startHub(t, "")
	f.logIn()
	for i := range sites {
		s := f.site(fmt.Sprint("shop-", i), "shops")
		defer must(s.Serve(s.PlanHandler(func(*spec.SiteConfig) error { return nil }))).Close()
		s.Start()
	}
	f.awaitSites("state=connected", sites)
	relay := f.relay()
	write(t, "fleet.yaml", proxyFile)
	if shown := f.roost("fleet apply . --dry-run", "passwords: sealed"); strings.Contains(shown, "cannot be asked") {
		t.Error("a site has not validated its order")
	}
	relay.check(t, map[string]int{"documents": 1, "orders": 1, "calls": sites})
	f.roost("fleet apply . --yes")
	relay.check(t, map[string]int{"documents": 1, "orders": 2, "calls": sites, "start": 1})
	f.roost("! site check --fleet")
	relay.check(t, map[string]int{"documents": 1, "status": 1, "sites": 1, "receivers": 1, "calls": sites})
	calls := 0
	for _, r := range get[api.HubPage[api.Record]](f, "/v1/audit").Items {
		if r.Action == "call site" {
			calls++
		}
	}
	if calls != 3*sites {
		t.Errorf("%d calls are audited", calls)
	}
}

// TestRequestsOfReads: the note on new defaults needs no list of sites, and the charter only one.
func TestRequestsOfReads(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	f.sites("shops", 2)
	f.push("2.0")
	relay := f.relay()
	if shown := f.roost("campaign start 2.0 --dry-run"); strings.Contains(shown, "may change its defaults") {
		t.Error("the sites already run this release of Roost")
	}
	relay.check(t, map[string]int{"documents": 1, "releases": 1, "status": 1, "campaigns": 1})
	f.roost("hub charter")
	relay.check(t, map[string]int{"documents": 2, "sites": 1})
}

// TestConcurrentAdmissions: no request for a site waits for those of another.
func TestConcurrentAdmissions(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	write(t, "fleet.key", string(must(trust.EncodeKey(f.Key))))
	f.roost("hub charter --fleet-key fleet.key --add-recovery-key first.key --yes")
	write(t, "sites.csv", "name,label.region\na,north\nb,north\nc,north\n")
	relay := f.relay()
	relay.gather("GET /v1/sites/", 3)
	relay.gather("PUT /v1/documents", 3)
	relay.gather("POST /v1/sites/", 3)
	f.roost("site add --csv sites.csv --group shops")
	f.awaitSites("region=north", 3)
	relay.gather("GET /v1/sites/", 3)
	f.roost("site add --csv sites.csv --group shops --dry-run", "updated")
	f.roost("hub charter --fleet-key fleet.key --add-recovery-key second.key --yes")
	relay.gather("PUT /v1/documents", 3)
	f.roost("fleet root-key reseal --recovery-key first.key", "again: 3.")
	f.roost("fleet root-key reseal --recovery-key second.key", "again: 0.")
	f.roost("fleet root-key export c exported --recovery-key second.key")
}

// TestApplyAtRelease04 uses only the routes of a hub of that release, and refuses too many orders before the abort.
func TestApplyAtRelease04(t *testing.T) {
	f := startHub(t, "")
	f.logIn()
	f.sites("shops", 1)
	f.relay("/v1/orders", "/v1/uploads/")
	write(t, "fleet.yaml", proxyFile)
	f.roost("fleet apply . --yes --soak 1h")
	first := f.awaitSitesIn(api.TaskSoaking, 1)
	write(t, "fleet.yaml", proxyFile+"ntp: [a.example]\n")
	f.roost("fleet apply . --yes --soak 1h", "Aborted campaign "+first.ID)
	second := f.awaitSitesIn(api.TaskSoaking, 1)
	for i := range 200 {
		f.site(fmt.Sprint("dock-", i), "docks")
	}
	write(t, "fleet.yaml", "certificateAuthorities: "+strings.Repeat("x", 255<<10)+"\n")
	f.roost("! fleet apply . --yes --skip-validation", "update the hub", second.ID+" is now paused")
	f.checkCampaign(second.ID, api.Paused)
}
