package hub_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubtest"
	"roost/images"
)

// withoutQuorum runs the diagnostic link of a controller with a name. Each call to it gets that name as its response.
func (f *fixture) withoutQuorum(site, as *hubtest.Site, name string) (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		fleet.DiagnosticLink{
			Outage:      func() time.Duration { return time.Hour },
			Load:        func(context.Context) (*fleet.Record, string, error) { return site.Record(), name, nil },
			Certificate: func() (*tls.Certificate, error) { return as.Authority.DiagnosticLink(time.Now()) },
			Connect: func(context.Context) (net.Conn, error) {
				near, far := net.Pipe()
				go fmt.Fprintln(far, name)
				return near, nil
			},
			Route: func() link.Route { return link.Route{} }, Timing: f.Timing, Log: slog.New(slog.DiscardHandler),
		}.Run(ctx)
	})
	stop = func() { cancel(); running.Wait() }
	f.t.Cleanup(stop)
	return stop
}

// asDiagnostic returns a client with the certificate of a controller's diagnostic link.
func (f *fixture) asDiagnostic(s *hubtest.Site) *link.Client {
	c := link.NewClient(f.Charter.Link(link.Route{}, must(s.Authority.DiagnosticLink(time.Now()))))
	f.t.Cleanup(c.Close)
	return c
}

// openDiagnostic opens a diagnostic link that sends no heartbeats.
func openDiagnostic(t *testing.T, c *link.Client, name string) (io.ReadCloser, error) {
	return c.Stream(t.Context(), http.MethodGet, "/v1/link/diagnostic/calls?name="+name, nil)
}

// awaitDiagnostic waits until exactly these controllers of a site have diagnostic links.
func (f *fixture) awaitDiagnostic(site string, want ...string) {
	f.t.Helper()
	await(f.t, fmt.Sprint("diagnostic links of ", want), func() (names []string, ok bool) {
		for _, l := range get[api.FleetSite](f, "/v1/sites/"+site).DiagnosticLinks {
			names = append(names, l.Name)
		}
		return names, slices.Equal(names, want)
	})
}

// reached returns the first line that a call to a site's API gets. An active controller echoes "active".
func (f *fixture) reached(name string) string {
	f.t.Helper()
	conn := must(must(f.admin.Site(f.t.Context(), name)).Call(f.t.Context(), "api"))
	defer conn.Close()
	go fmt.Fprintln(conn, "active")
	return strings.TrimSpace(must(bufio.NewReader(conn).ReadString('\n')))
}

// TestDiagnosticLinks follows a site whose standby controllers lose their quorum first, and then its active one.
func TestDiagnosticLinks(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.sites("shops", 1)[0]
	b := controller(site, "id-b")
	c := controller(site, "id-c")
	stopC := f.withoutQuorum(site, c, "controller-c")
	stopB := f.withoutQuorum(site, b, "controller-b")
	f.awaitDiagnostic("shops-0", "controller-b", "controller-c")
	expect := func(state string, reached map[string]string) {
		t.Helper()
		f.awaitSites("state="+state, 1)
		for name, want := range reached {
			if got := f.reached(name); got != want {
				t.Errorf("a call to %s, which is %s, reaches %s, want %s", name, state, got, want)
			}
		}
	}
	expect("connected", map[string]string{"shops-0": "active", "shops-0/controller-c": "controller-c"})
	if _, err := f.admin.Site(t.Context(), "shops-0/controller-x"); !strings.Contains(fmt.Sprint(err), "fleet show") {
		t.Errorf("a controller without a link: %v", err)
	}

	site.Stop()
	expect("no-quorum", map[string]string{"shops-0": "controller-b", "shops-0/controller-c": "controller-c"})
	for _, target := range []string{"ssh", "kubernetes"} {
		_, err := must(f.admin.Site(t.Context(), "shops-0")).Call(t.Context(), target)
		if !strings.Contains(fmt.Sprint(err), "does not serve "+target) {
			t.Errorf("a call to %s: %v", target, err)
		}
	}
	asB := site.Copy(b.Authority).Manager
	if state := must(asB.LinkState(t.Context())); !state.Connected || !slices.Equal(state.NoQuorum, []string{"id-c"}) {
		t.Errorf("with the link of another controller, the state is %+v", state)
	}
	stopC()
	f.awaitDiagnostic("shops-0", "controller-b")
	if state := must(asB.LinkState(t.Context())); state.Connected || len(state.NoQuorum) > 0 {
		t.Errorf("with only the caller's link, the state is %+v", state)
	}
	f.judgeNoQuorum(stopB)

	site.Start()
	expect("connected", map[string]string{"shops-0": "active"})
	await(t, "end of the alarms", func() ([]api.FleetAlarm, bool) {
		alarms := slices.Concat(f.alarms("site-no-quorum"), f.alarms("site-silent"))
		return alarms, len(alarms) == 0
	})
}

// judgeNoQuorum checks the alarm and the pages of shops-0, also after the end of its last diagnostic link.
func (f *fixture) judgeNoQuorum(stop func()) {
	f.ahead.Store(int64(time.Hour))
	a := await(f.t, "alarm that names controller-b", func() (api.FleetAlarm, bool) {
		a := f.awaitAlarm("site-no-quorum")
		return a, strings.Contains(a.Text, "controller-b")
	})
	if a.Next != "roost site status --site hub:shops-0" {
		f.t.Errorf("the alarm is %+v", a)
	}
	b := f.signIn(f.admin)
	b.open("GET", "/", 200, "needs attention now", "state%3Dno-quorum")
	b.open("GET", "/sites", 200, "no-quorum", "has no active controller")
	b.open("GET", "/sites/shops-0", 200, "--site hub:shops-0/controller-b", "site recover-quorum", "was available")
	stop()
	await(f.t, "alarm without a link", func() (api.FleetAlarm, bool) {
		a := f.awaitAlarm("site-no-quorum")
		return a, strings.Contains(a.Text, "none at present")
	})
	if silent := f.alarms("site-silent"); len(silent) > 0 {
		f.t.Errorf("the site also has %+v", silent)
	}
	f.ahead.Store(int64(2 * time.Hour))
	f.awaitAlarm("site-silent")
}

// TestDiagnosticLinkSendsMore has a mock controller send the requests of an active one on its diagnostic link.
func TestDiagnosticLinkSendsMore(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	active := f.asSite(site)
	check(t, f.reportRetired(site))
	desired := json.NewDecoder(must(active.Stream(t.Context(), http.MethodGet, "/v1/link/desired", nil)))
	before := get[api.FleetSite](f, "/v1/sites/shop")
	mock := f.asDiagnostic(controller(site, "id-b"))
	must(openDiagnostic(t, mock, "controller-b"))
	check(t, mock.Do(t.Context(), http.MethodPost, "/v1/link/diagnostic/heartbeat", nil, nil))
	report := api.FleetReport{Retired: []images.Digest{site.Authority.Fingerprint()}}
	for _, request := range []string{
		"PUT /v1/link/report", "POST /v1/link/heartbeat", "GET /v1/link/desired", "POST /v1/link/begin",
		"PUT /v1/link/backups/" + string(images.DigestOf(nil)), "PUT /v1/link/documents", "GET /v1/link/admission",
		"POST /v1/link/deltas", "POST /v1/link/calls/1", "GET /v2/edge/manifests/1.0", "GET /v1/sites",
	} {
		method, path, _ := strings.Cut(request, " ")
		if err := mock.Do(t.Context(), method, path, report, nil); !api.Denied.In(err) {
			t.Errorf("%s: %v", request, err)
		}
	}
	after := get[api.FleetSite](f, "/v1/sites/shop")
	if after.State != api.SiteConnected || !after.LastSeen.Equal(before.LastSeen) || len(after.Retired) > 0 {
		t.Errorf("the site has become %+v", after)
	}

	called := make(chan error)
	go func() {
		_, err := f.admin.Call(t.Context(), "/v1/sites/shop/calls?target=api")
		called <- err
	}()
	var d api.Desired
	for len(d.Calls) == 0 {
		check(t, desired.Decode(&d))
	}
	answer := "/calls/" + d.Calls[0].ID + "?refused="
	if err := mock.Do(t.Context(), "POST", "/v1/link/diagnostic"+answer+"mock", nil, nil); !api.NotFound.In(err) {
		t.Errorf("its answer to a call to the active controller: %v", err)
	}
	check(t, active.Do(t.Context(), http.MethodPost, "/v1/link"+answer+"active", nil, nil))
	if err := <-called; !strings.Contains(fmt.Sprint(err), "shop: active") {
		t.Errorf("the call ends with %v", err)
	}
}

// TestDiagnosticLinkEnds checks who gets no link, and what closes one.
func TestDiagnosticLinkEnds(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	b := controller(site, "id-b")
	refused := func(as *hubtest.Site, name string, want api.Kind) {
		t.Helper()
		if _, err := openDiagnostic(t, f.asDiagnostic(as), name); !want.In(err) {
			t.Errorf("%s gets %v, want %s", name, err, want)
		}
	}
	closedBy := func(as *hubtest.Site, cause func()) {
		t.Helper()
		held := must(openDiagnostic(t, f.asDiagnostic(as), "held"))
		cause()
		io.Copy(io.Discard, held) // until the hub closes the link
	}
	refused(b, "never-reported", api.Conflict)
	f.reportAllowed(site, api.AllowReach)
	refused(b, "b%3Breboot", api.Invalid)
	closedBy(b, func() { must(openDiagnostic(t, f.asDiagnostic(b), "restarted")) })
	f.awaitDiagnostic("shop", "restarted")
	f.callDuringEnd(b)
	closedBy(b, func() { f.ahead.Store(int64(3*api.DiagnosticHeartbeat + time.Second)) })
	closedBy(b, func() { check(t, f.reportRetired(site, b.Authority.Fingerprint())) })
	refused(b, "retired", api.Denied)
	f.awaitDiagnostic("shop")

	for i := range 15 {
		must(openDiagnostic(t, f.asDiagnostic(controller(site, fmt.Sprint(i))), "many"))
	}
	c := controller(site, "id-c")
	closedBy(c, func() {
		refused(controller(site, "id-d"), "too-many", api.Busy)
		check(t, f.admin.Do(t.Context(), http.MethodDelete, "/v1/sites/shop", nil, nil))
	})
	refused(c, "removed", api.NotFound)
}

// callDuringEnd closes a link instead of answering a call. The caller must not wait for the timeout.
func (f *fixture) callDuringEnd(as *hubtest.Site) {
	mock := f.asDiagnostic(as)
	lines := json.NewDecoder(must(openDiagnostic(f.t, mock, "leaving")))
	go func() {
		defer mock.Close()
		var pending api.PendingCalls
		for len(pending.Calls) == 0 && lines.Decode(&pending) == nil {
		}
	}()
	_, err := f.admin.Call(f.t.Context(), "/v1/sites/shop/calls?target=api")
	if !strings.Contains(fmt.Sprint(err), "the link of leaving has ended") {
		f.t.Errorf("the call gets %v", err)
	}
}

func (f *fixture) reportAllowed(s *hubtest.Site, allow ...string) {
	check(f.t, f.asSite(s).Do(f.t.Context(), http.MethodPut, "/v1/link/report", api.FleetReport{Allow: allow}, nil))
}

// TestDiagnosticLinkNeedsReach has a site that does not allow calls. The controller refuses them whatever the hub
// believes, and the hub does by the site's last report. The hub still shows the site's state.
func TestDiagnosticLinkNeedsReach(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	membership := site.Record().FleetMembership
	membership.Allow = []string{api.AllowPeople}
	must(site.Manager.Join(t.Context(), fleet.Actor{}, &membership))
	f.withoutQuorum(site, controller(site, "id-b"), "controller-b")
	for reported, want := range map[string]string{
		api.AllowReach: "does not allow this call", api.AllowPeople: "does not allow calls",
	} {
		f.reportAllowed(site, reported)
		f.awaitSites("state=no-quorum", 1)
		_, err := must(f.admin.Site(t.Context(), "shop")).Call(t.Context(), "api")
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("after a report of %s, a call gets %v", reported, err)
		}
	}
}
