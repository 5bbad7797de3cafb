package host

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images/durable"
)

// TestFirstControllerGone: a host that was installed when its site had one controller reports to another one with the
// next beat after the first is gone, and finds it after its own restart.
func TestFirstControllerGone(t *testing.T) {
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := root.Server(nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	var servers [2]*httptest.Server
	reports := make(chan int, 10) // by server
	for i := range servers {
		servers[i] = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			reports <- i
			w.Header().Set(api.ControllersHeader, servers[0].URL+","+servers[1].URL)
			fmt.Fprint(w, `{}`)
		}))
		servers[i].TLS = &tls.Config{Certificates: []tls.Certificate{*certificate}}
		servers[i].EnableHTTP2 = true
		servers[i].StartTLS()
		defer servers[i].Close()
	}
	dir, err := durable.Open(t.TempDir(), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	id := &trust.Identity{Assignment: &api.Assignment{Root: root.RootPEM(), Controllers: []string{servers[0].URL}}}
	start := func() *Agent {
		site, err := Connect(id, dir, func(c *client.Config) { c.Certificate = nil })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(site.Close)
		hardware := func() (*api.Inventory, error) { return &api.Inventory{}, nil }
		return &Agent{Site: site, Hardware: hardware, Log: slog.New(slog.DiscardHandler)}
	}
	beat := func(a *Agent, want int) {
		t.Helper()
		if _, err := a.heartbeat(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := <-reports; got != want {
			t.Errorf("controller %d got the report, want %d", got, want)
		}
	}
	a := start()
	beat(a, 0)
	servers[0].Close()
	beat(a, 1)
	beat(start(), 1)
}

// newSite returns the authority of a site, and how to start a controller that answers in some way.
func newSite(t *testing.T) (*trust.Authority, func(http.HandlerFunc) *httptest.Server) {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := root.Server(nil, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return root, func(answer http.HandlerFunc) *httptest.Server {
		server := httptest.NewUnstartedServer(answer)
		server.TLS = &tls.Config{Certificates: []tls.Certificate{*certificate}}
		server.StartTLS()
		t.Cleanup(server.Close)
		return server
	}
}

// TestOldListOfControllers: a host was off while two of its site's three controllers were replaced. The third one
// tells it of the others, and the host finds them from then on.
func TestOldListOfControllers(t *testing.T) {
	root, serve := newSite(t)
	var next, third *httptest.Server
	next = serve(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(api.ControllersHeader, third.URL+","+next.URL)
		fmt.Fprint(w, `{"epoch":7}`)
	})
	third = serve(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(api.ControllersHeader, third.URL+","+next.URL)
		w.WriteHeader(http.StatusMisdirectedRequest)
		fmt.Fprintf(w, `{"status":421,"kind":"misdirected","detail":"not here","controller":%q}`, next.URL)
	})
	var gone []string
	for range 2 {
		server := serve(nil)
		server.Close()
		gone = append(gone, server.URL)
	}
	dir, err := durable.Open(t.TempDir(), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if err := dir.Write(controllersFile, fmt.Appendf(nil, "[%q,%q,%q]", gone[0], gone[1], third.URL)); err != nil {
		t.Fatal(err)
	}
	id := &trust.Identity{Assignment: &api.Assignment{Root: root.RootPEM(), Controllers: gone[:1]}}
	for range 2 {
		site, err := Connect(id, dir, func(c *client.Config) { c.Certificate = nil })
		if err != nil {
			t.Fatal(err)
		}
		orders, err := site.Report(t.Context(), api.Report{Schema: 1})
		if err != nil || orders.Epoch != 7 {
			t.Errorf("the site answers %+v, %v", orders, err)
		}
		site.Close()
		third.Close() // after a restart the host knows the others
	}
}

// TestFormerHostTellsItsKey: a host whose controller was lost waits at the restored site. Its journal says how to
// take it back, with the key that a person is to compare.
func TestFormerHostTellsItsKey(t *testing.T) {
	root, serve := newSite(t)
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	reports := 0
	site := serve(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/v1/node/adopt":
			fmt.Fprint(w, `{"name":"worker-0"}`)
		case reports == 0:
			reports++
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			w.WriteHeader(http.StatusGone)
			fmt.Fprint(w, `{"status":410,"kind":"gone","detail":"it is no longer part of this site"}`)
		}
	})
	id := &trust.Identity{Assignment: &api.Assignment{Root: root.RootPEM(), Controllers: []string{site.URL}}, Node: key}
	connection, err := Connect(id, nil, func(c *client.Config) { c.Certificate = nil })
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	lines := make(journal, 10)
	a := &Agent{
		Site: connection, Interval: time.Millisecond, Identity: id, Log: slog.New(slog.NewTextHandler(lines, nil)),
		Hardware: func() (*api.Inventory, error) { return &api.Inventory{}, nil },
		Config:   func() (*spec.Config, error) { return &spec.Config{Schema: 1, Hostname: "worker-0"}, nil },
	}
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	if line := <-lines; strings.Contains(line, "approve") {
		t.Errorf("first it says %s", line)
	}
	want := "roost host approve worker-0 --fingerprint " + trust.Fingerprint(key.Public()).Hex()
	if line := <-lines; !strings.Contains(line, want) {
		t.Errorf("then it says %s, want %s", line, want)
	}
	end()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// journal passes on each line of a log.
type journal chan string

func (j journal) Write(line []byte) (int, error) {
	j <- string(line)
	return len(line), nil
}
