package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	certs "roost/appliance/api/certificate"
	"roost/appliance/control"
	"roost/appliance/manager/config"
	"roost/appliance/manager/fault/notify"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/service/group"
	"roost/appliance/manager/software"
	"roost/appliance/server"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

const consoleCookie = "__Host-roost"

// consoleSite is a site's server in this process, with a signed-in admin.
type consoleSite struct {
	store  *store.Store
	server *server.Server
	secret string // secret of the session
}

// openConsole returns a site whose hosts each have some alarms, and their graphs in a directory, which may be empty.
// The caller closes its store.
func (b *bench) openConsole(ctx context.Context, alarms int, graphs string) (*consoleSite, error) {
	key, err := certs.NewKey()
	if err != nil {
		return nil, err
	}
	root, err := trust.NewRoot("bench", key, time.Now())
	if err != nil {
		return nil, err
	}
	anna := images.DigestOf([]byte("anna"))
	s, faults, err := b.storm(ctx, alarms, &control.SeedConfig{
		Authority: root, Site: api.Site{
			Name: "bench", Operators: map[images.Digest]string{anna: "anna admin"}, Controllers: controllerURLs(),
		},
	})
	if err != nil {
		return nil, err
	}
	people := trust.New(s, root)
	secret, err := signIn(ctx, people, anna)
	if err != nil {
		s.Close()
		return nil, err
	}
	bmcs := bmc.New(bmc.Config{Store: s})
	site := server.New(server.Config{
		Store: s, Authority: root, Depot: noReleases{}, Configs: config.New(config.Config{Store: s}), Trust: people,
		Enroll:   enroll.New(enroll.Config{Store: s, Authority: root, Depot: noReleases{}}),
		Host:     host.New(host.Config{Store: s}),
		Software: software.New(software.Config{Store: s, Depot: noReleases{}}),
		Faults:   faults,
		BMCs:     bmcs,
		Messages: notify.New(notify.Config{Store: s}),
		Remote:   remote.NewBroker(s, 0, nil),
		Usage:    usage.New(usage.Config{Store: s, Dir: graphs}),
		Routes: slices.Concat(
			server.FenceRoutes(fence.New(fence.Config{Store: s, BMCs: bmcs})),
			server.GroupRoutes(group.New(group.Config{Store: s})),
		),
	})
	return &consoleSite{s, site, secret}, nil
}

// pages measures the memory and the first paint of the web console, with many active alarms.
func (b *bench) pages(ctx context.Context) ([]Row, error) {
	b.say("the web console of a site with %d standing alarms", standing)
	c, err := b.openConsole(ctx, perHost, "")
	if err != nil {
		return nil, err
	}
	defer c.store.Close()
	handler := c.server.Handler()
	secret := c.secret
	var rows []Row
	var failures []error
	kept, err := keeps(c.server, secret)
	failures = append(failures, err)
	rows = append(rows, Row{
		What: "memory that the console keeps", Unit: Megabytes, Target: Target{Limit: 10},
		Results: []Result{sideOf(ours, kept, "of the heap, after 200 pages", err)},
	})
	paint, err := b.firstPaint(ctx, handler, secret)
	failures = append(failures, err)
	rows = append(rows, Row{
		What: "first paint of the console", Unit: Seconds, Target: Target{Limit: 0.3},
		Results: []Result{sideOf(ours, paint.Seconds(), "Site page in Chromium, median of 20", err)},
	})
	return rows, errors.Join(failures...)
}

type noReleases struct{}

func (noReleases) Release(_ context.Context, d images.Digest) (*api.Release, *images.Needs, error) {
	return nil, nil, api.NotFound.Errorf("cannot find release %s", d)
}

func (noReleases) Releases(context.Context) ([]api.Release, error) { return nil, nil }

// signIn returns the secret of a session of the operator with a key.
func signIn(ctx context.Context, people *trust.Manager, key images.Digest) (string, error) {
	ticket, err := people.IssueTicket(ctx, store.Actor{Name: "operator/anna", Source: "127.0.0.1"}, key, &api.Ticket{})
	if err != nil {
		return "", err
	}
	secret, _, err := people.BeginSession(ctx, ticket.Ticket, "", &api.Session{Source: "127.0.0.1"})
	return secret, err
}

// visit makes one page, and returns its compressed size.
func visit(handler http.Handler, path, secret string) (int, error) {
	r := httptest.NewRequest(http.MethodGet, path, nil)
	r.RemoteAddr = "127.0.0.1:1"
	r.TLS = &tls.ConnectionState{}
	r.Header.Set("Accept-Encoding", "gzip")
	r.AddCookie(&http.Cookie{Name: consoleCookie, Value: secret})
	w := httptest.NewRecorder()
	handler.ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		return 0, fmt.Errorf("%s is answered with %d", path, w.Code)
	}
	return w.Body.Len(), nil
}

// keeps returns by how many megabytes a second console makes the heap larger. What the first one had the store
// remember is there.
func keeps(site *server.Server, secret string) (float64, error) {
	heap := func() float64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // frees what the first one finalized
		runtime.ReadMemStats(&m)
		return float64(m.HeapAlloc) / 1e6
	}
	before := heap()
	handler := site.Handler()
	for range 50 {
		for _, path := range []string{"/", "/hosts", "/alarms", "/events"} {
			if _, err := visit(handler, path, secret); err != nil {
				return 0, err
			}
		}
	}
	after := heap()
	runtime.KeepAlive(handler)
	return max(0, after-before), nil
}

// firstPaint returns after what time a browser shows something of the Site page, from the press of a link on.
func (b *bench) firstPaint(ctx context.Context, handler http.Handler, secret string) (time.Duration, error) {
	site := httptest.NewUnstartedServer(handler)
	site.EnableHTTP2 = true
	site.StartTLS()
	defer site.Close()
	defer site.CloseClientConnections()
	ctx, quit, err := b.startChromium(ctx, site.URL, []*http.Cookie{{Name: consoleCookie, Value: secret}})
	if err != nil {
		return 0, err
	}
	defer quit()
	var took []time.Duration
	for range 21 { // the first one fills the browser's cache
		err := chromedp.Do(ctx, chromedp.Navigate(site.URL+"/"))
		var ms float64
		if err == nil {
			ms, err = chromedp.Run(ctx, chromedp.Evaluate[float64](painted, chromedp.EvalAwaitPromise))
		}
		if err != nil {
			return 0, err
		}
		took = append(took, time.Duration(ms*float64(time.Millisecond)))
	}
	took = took[1:]
	slices.Sort(took)
	return took[len(took)/2], nil
}

const painted = `new Promise(done => new PerformanceObserver(list => {
	const paint = list.getEntriesByName('first-contentful-paint')[0];
	if (paint) done(paint.startTime);
}).observe({ type: 'paint', buffered: true }))`
