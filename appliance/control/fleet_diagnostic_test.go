package control_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/fleet/link"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/trust"
)

// TestRecoveryThroughHub loses two of three controllers, and then uses only the hub.
func TestRecoveryThroughHub(t *testing.T) {
	s := newFleetSite(t)
	survivor := s.controllers[0]
	bob := must(certificate.NewKey())
	s.run("fleet person add bob --role reader --group shops --key " + trust.ShowKey(&bob.PublicKey))
	s.awaitOperator(survivor, "fleet:bob")
	for _, lost := range s.controllers[1:] {
		lost.stop()
	}
	s.awaitNoQuorum()
	s.diagnose()
	asBob := must(s.Connect(t.Context(), bob))
	defer asBob.Close()
	reader := must(must(asBob.Site(t.Context(), "lab")).Client())
	defer reader.Close()
	_, _, listErr := reader.Hosts(t.Context())
	journalErr := reader.Journal(t.Context(), "controller-a", api.JournalQuery{}, nil)
	if listErr != nil || !api.Denied.In(journalErr) {
		t.Errorf("a reader gets %v for the hosts, and %v for a journal", listErr, journalErr)
	}
	s.withStolenHub()

	survivor.stop() // a power cut
	s.until("fleet sites", api.SiteSilent)
	s.start(survivor)
	s.awaitNoQuorum()
	s.run("site status --site hub:lab", "only 1 of 3 voters reachable")
	const verb = "site recover-quorum --site hub:lab --root-key $/root.key "
	s.refuseWhileAlive(verb + "--yes --lost controller-b,controller-c")
	s.run("! "+verb+"--yes", "name each with --lost")
	s.run("! "+verb+"--yes --lost controller-a,controller-b", "must name each other member")
	s.run("! "+verb+"--lost controller-b,controller-c", "add --yes")
	s.run(verb+"--yes --lost controller-b,controller-c", "The hub has no link to another controller",
		"controller-a is the only controller now")
	s.run("fleet sites", api.SiteConnected)
	s.run("audit --site hub:lab -o json", "confirmed as off: controller-b, controller-c")
	s.run("fleet audit -o json", "api of controller-a, which has no quorum")
	s.until("host forget controller-b --site hub:lab", "controller-b")
}

// awaitOperator waits until a controller's own copy of the store has an operator.
func (s *fleetSite) awaitOperator(c *controller, name string) {
	direct, _, err := client.Load(s.dir + "/direct.json")
	s.check(err)
	site := must(direct.Client(func(config *client.Config) {
		config.URL = c.config.Registry
		config.URLs = nil
		config.Tunnel = true
	}))
	defer site.Close()
	s.await(func() error {
		operators, err := site.Operators(s.t.Context())
		if !strings.Contains(fmt.Sprint(operators), name) {
			return fmt.Errorf("the operators are %v: %v", operators, err)
		}
		return nil
	})
}

// awaitNoQuorum advances the controllers' clocks until the hub shows the site without quorum.
func (s *fleetSite) awaitNoQuorum() {
	s.await(func() error {
		s.ahead.Add(int64(api.DiagnosticDelay))
		if out, _ := s.try("fleet sites"); !strings.Contains(out, api.SiteNoQuorum) {
			return errors.New(out)
		}
		return nil
	})
}

func (s *fleetSite) diagnose() {
	s.run("fleet status", "1 no-quorum")
	s.run("fleet sites --select state=no-quorum", "roost site status --site hub:lab")
	s.run("fleet show lab", "--site hub:lab/controller-a")
	s.run("site status --site hub:lab", "The site has no quorum", "controller-c")
	s.run("site show --site hub:lab", "lab")
	s.run("host list --site hub:lab/controller-a", "its data may be stale", "controller-b")
	s.run("! host list --site hub:lab/controller-b", "roost fleet show lab")
	s.until("alarm list --site hub:lab -o json", "quorum-lost")
	s.run("! host lock controller-b --site hub:lab", "only diagnosis and recovery")
	s.run("! site backup $/site.backup --site hub:lab", "only diagnosis and recovery")
}

// refuseWhileAlive lets a mock of controller-b show itself, first only to the hub, and then only to this computer.
func (s *fleetSite) refuseWhileAlive(line string) {
	b := s.controllers[1]
	hub := link.NewClient(s.Charter.Link(link.Route{}, must(b.config.Authority.DiagnosticLink(time.Now()))))
	must(hub.Stream(s.t.Context(), http.MethodGet, "/v1/link/diagnostic/calls?name=controller-b", nil))
	s.run("! "+line, "The hub has a link to controller-b")
	hub.Close()
	s.await(func() error {
		if out, err := s.try("fleet show lab"); err != nil || strings.Contains(out, "hub:lab/controller-b") {
			return errors.New(out)
		}
		return nil
	})

	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Listener.Close()
	server.Listener = must(b.listen())
	server.TLS = &tls.Config{Certificates: []tls.Certificate{*must(b.config.Authority.Server(nil, time.Now()))}}
	server.StartTLS()
	defer server.Close()
	s.run("! "+line, "controller-b responds to this computer")
}

// mockHub has the hub's key. It asks a controller without quorum for calls, and offers it a task.
type mockHub struct {
	t       *testing.T
	api     chan net.Conn // the answered call to the API
	refusal chan string   // reasons for the other calls
}

func (m mockHub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch dir, id := path.Split(r.URL.Path); {
	case r.URL.Path == "/v1/link/diagnostic/calls":
		desired := api.Desired{Update: &api.Task{ID: "1", MayBegin: true}}
		for _, target := range []string{"api", "ssh", "kubernetes", "registry"} {
			desired.Calls = append(desired.Calls, api.Call{ID: target, Target: target})
		}
		json.NewEncoder(link.Writer(w, link.SiteFrames)).Encode(desired) // the test fails without it
		<-r.Context().Done()
	case r.URL.Path == "/v1/link/diagnostic/heartbeat":
	case dir != "/v1/link/diagnostic/calls/":
		m.t.Errorf("the controller sends %s %s", r.Method, r.URL)
	case id == "api":
		near, far := net.Pipe()
		m.api <- far
		link.Serve(w, r, near, link.SiteFrames)
	default:
		m.refusal <- r.URL.Query().Get("refused")
	}
}

// withStolenHub replaces the hub by a mock for a while, which sends its own requests over the diagnostic link.
func (s *fleetSite) withStolenHub() {
	s.stopHub()
	defer s.startHub()
	cert := must(certificate.SelfSign(s.HubKey, "hub", "x", time.Now()))
	own := &tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: s.HubKey}
	mock := mockHub{s.t, make(chan net.Conn, 1), make(chan string, 3)}
	links := link.NewListener("link")
	inner := &http.Server{Handler: mock}
	go inner.Serve(links) // ends with Close
	defer inner.Close()
	outer := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, err := link.Accept(w, r, own, 0); err == nil {
			links.Offer(s.t.Context(), conn) // it closes the connection after a failure
		}
	}))
	outer.Listener.Close()
	outer.Listener = must(linuxtest.Listen(s.hubAddress))
	outer.StartTLS()
	defer outer.Close()

	for range cap(mock.refusal) {
		if reason := <-mock.refusal; reason == "" {
			s.t.Error("the controller answers a call to another target than its API")
		}
	}
	s.judgeThief(tls.Client(<-mock.api, &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*own}}))
}

// judgeThief checks that the hub's own key gets nothing on a connection to the API.
func (s *fleetSite) judgeThief(conn net.Conn) {
	defer conn.Close()
	transport := &http.Transport{
		DialTLSContext:  func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		MaxConnsPerHost: 1,
	}
	for _, line := range []string{
		"GET /v1/site", "GET /v1/site/status", "GET /v1/hosts", "GET /v1/alarms", "GET /metrics", "GET /v1/site/quorum",
		"POST /v1/site/quorum/recover", "POST /v1/hosts/controller-a/journal", "POST /v1/node/sightings",
		"GET /v1/node/journal", "GET /v1/enrolment", "GET /v1/site/backup", "GET /v2/", "GET /",
	} {
		method, target, _ := strings.Cut(line, " ")
		response := must(transport.RoundTrip(must(http.NewRequest(method, "https://lab"+target, nil))))
		body := string(must(io.ReadAll(response.Body)))
		response.Body.Close()
		refused := response.StatusCode == http.StatusForbidden || response.StatusCode == http.StatusConflict
		if !refused || strings.Contains(body, "controller-") || response.Header.Get(api.ControllersHeader) != "" {
			s.t.Errorf("%s: %s, %v, %s", line, response.Status, response.Header, body)
		}
	}
}
