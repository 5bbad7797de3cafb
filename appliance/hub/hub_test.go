package hub_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/link"
	"roost/appliance/hub"
	"roost/appliance/hub/archive"
	"roost/appliance/hub/database"
	"roost/appliance/hub/database/databasetest"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
)

func raise(s *hubtest.Site, kind, text string) {
	s.With(func(state *hubtest.State) {
		state.Alarms = append(state.Alarms, api.FleetAlarm{
			ID: kind, Kind: kind, Severity: api.Critical, Name: text, Title: text, Text: text, Raised: time.Now(),
		})
	})
}

// TestSee follows reports, alarms, silence and a restart of the hub, on each database.
func TestSee(t *testing.T) {
	t.Parallel()
	databasetest.Each(t, func(t *testing.T, url string) {
		f := startHub(t, url)
		shops := f.sites("shops", 3)
		mills := f.sites("mills", 2)
		f.site("planned", "mills")
		if _, err := hub.Open(t.Context(), f.config); !errors.Is(err, database.ErrLocked) {
			t.Errorf("a second hub on the same database: %v", err)
		}
		raise(mills[0], "disk-failing", "the disk is failing")
		alarm := f.awaitAlarm("disk-failing")
		if alarm.Site != "mills-0" || alarm.Stale {
			t.Errorf("got %+v", alarm)
		}
		f.post("/v1/alarms/"+alarm.ID+"/acknowledge", api.Annotation{Note: "on my way"})
		f.post("/v1/sites/mills-1/labels", api.LabelChange{Set: map[string]string{"region": "north"}})
		found := get[api.PackageSearch](f, "/v1/packages?q=openssl<3.5.4")
		if len(found.Matches) != 1 || len(found.Matches[0].Running) != 5 ||
			!slices.Equal(found.Unknown, []string{"planned"}) {
			t.Errorf("got %+v", found)
		}

		f.stop()
		for _, s := range append(shops, mills[0]) {
			s.Stop()
		}
		f.ahead.Add(int64(time.Hour))
		f.start()
		f.awaitSites("state=connected,region=north", 1)
		if all := f.alarms(""); len(all) != 1 || !all[0].Stale || all[0].Acknowledged.Note != "on my way" {
			t.Errorf("after the restart, the alarms are %+v", all)
		}
		f.ahead.Add(int64(11 * time.Minute))
		if a := f.awaitAlarm("sites-silent"); a.Group != "shops" {
			t.Errorf("got %+v", a)
		}
		if a := f.awaitAlarm("site-never-seen"); a.Site != "planned" {
			t.Errorf("got %+v", a)
		}
		f.awaitAlarm("site-silent")
		await(t, "alarm of mills-0 alone", func() ([]api.FleetAlarm, bool) { // the step has closed the link of mills-1
			silent := f.alarms("site-silent")
			return silent, len(silent) == 1 && silent[0].Site == "mills-0"
		})
		f.ahead.Add(int64(49 * time.Hour))
		if a := f.awaitAlarm("site-backup-old"); a.Site != "mills-1" {
			t.Errorf("got %+v", a)
		}
		log := get[api.HubPage[api.Record]](f, "/v1/audit?limit=2")
		older := get[api.HubPage[api.Record]](f, "/v1/audit?limit=1&after="+log.Next)
		if log.Items[0].Action != "label site" || log.Items[1].Actor != "person/ann" ||
			older.Items[0].Subject != "site/planned" {
			t.Errorf("the audit log has %+v, and then %+v", log, older)
		}
	})
}

// TestRestore moves an old backup to the other engine and a new hub key, as after a theft.
func TestRestore(t *testing.T) {
	t.Parallel()
	databasetest.Each(t, testRestore)
}

func testRestore(t *testing.T, url string) {
	f := startHub(t, url)
	other := ""
	if f.config.Database == "" {
		other = databasetest.PostgreSQL(t)
		defer func() { f.stop() }() // before that server stops
	}
	sites := f.sites("shops", 1)
	sites[0].With(func(s *hubtest.State) { s.Closed = true })
	bob := f.person("bob", "admin")
	f.push("2.0")
	f.update("2.0")
	var backup bytes.Buffer
	check(t, hub.Backup(t.Context(), database.Location{Dir: f.config.Dir, URL: f.config.Database}, &backup))
	check(t, f.admin.Publish(t.Context(), f.admin.Fleet, nil))
	people := f.admin.Fleet.People.Version
	await(t, "removal at the site", func() (api.DocumentVersion, bool) {
		have := must(sites[0].Manager.Membership(t.Context())).Documents.People.Version()
		return have, have == people
	})
	f.sites("later", 1)
	f.stop()

	f.config.Dir = filepath.Join(t.TempDir(), "new")
	f.config.Database = other
	check(t, f.NewHub(f.config.Dir, "https://"+f.address))
	at := database.Location{Dir: f.config.Dir, URL: f.config.Database}
	text := backup.Bytes()
	if archive.Restore(t.Context(), at, bytes.NewReader(text), f.Admin) == nil ||
		archive.Restore(t.Context(), at, bytes.NewReader(text[:len(text)-9]), f.Key) == nil {
		t.Error("it restored with another key, or from a truncated file")
	}
	check(t, archive.Restore(t.Context(), at, bytes.NewReader(text), f.Key))
	if archive.Restore(t.Context(), at, bytes.NewReader(text), f.Key) == nil {
		t.Error("it restored over a database with sites")
	}
	f.start()
	f.awaitSites("state=connected", 2)
	await(t, "newer list of people", func() (api.DocumentVersion, bool) {
		have := get[api.FleetDocuments](f, "/v1/documents").People.Version()
		return have, have == people
	})
	if _, err := f.Connect(t.Context(), bob.Key); !api.Denied.In(err) {
		t.Errorf("the removed person: %v", err)
	}
	if c := get[api.Campaign](f, "/v1/campaigns/latest"); c.State != api.Paused || len(sites[0].State().Updates) > 0 {
		t.Errorf("the campaign is %s, and the site has %v", c.State, sites[0].State().Updates)
	}
	f.awaitAlarm("campaign-paused")
}

// TestBadReports sends what no site of ours would.
func TestBadReports(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	victim := f.sites("shops", 1)[0]
	liar := f.site("liar", "shops")
	raise(victim, "disk-failing", "real")
	real := f.awaitAlarm("disk-failing")
	c := f.asSite(liar)
	put := func(c *link.Client, path, body string) error {
		_, err := c.Stream(t.Context(), http.MethodPut, "/v1/link/"+path, strings.NewReader(body))
		return err
	}
	for _, body := range []string{
		"", "null", "{", "[]", `{"hosts":7}`, `{}{}`, `{"drift":["` + strings.Repeat("x", api.MaxReportBytes) + `"]}`,
		`{"alarms":[{}` + strings.Repeat(",{}", api.MaxReportAlarms) + `]}`,
	} {
		if err := put(c, "report", body); !api.Invalid.In(err) {
			t.Errorf("%.30s: %v", body, err)
		}
	}
	f.awaitSites("name=liar,state=planned", 1)
	check(t, put(c, "report", `{"site":"shops-0","alarms":[{"id":"`+real.ID+`","kind":"lie","site":"shops-0",`+
		`"group":"mills","text":"a\u001b[2J\u0000b","acknowledged":{"by":"ann"}}]}`))
	lie := f.alarms("lie")[0]
	if lie.Site != "liar" || lie.Group != "shops" || lie.ID == real.ID || lie.Acknowledged != nil ||
		strings.ContainsAny(lie.Text, "\x1b\x00") {
		t.Errorf("got %+v", lie)
	}
	stranger := must(f.NewSite(t.Context(), "stranger", "shops", f.first))
	if err := put(f.asSite(stranger), "report", "{}"); !api.NotFound.In(err) {
		t.Errorf("a site without an admission: %v", err)
	}
	foreign := api.FleetDocuments{Admission: stranger.Admission}
	if err := put(f.asSite(f.removed()), "documents", string(must(json.Marshal(foreign)))); !api.Denied.In(err) {
		t.Errorf("the admission of another site: %v", err)
	}
	if err := put(f.admin.Client, "report", "{}"); !api.Denied.In(err) {
		t.Errorf("a person's report: %v", err)
	}
	if err := c.Do(t.Context(), http.MethodGet, "/v1/sites", nil, nil); !api.Denied.In(err) {
		t.Errorf("a site's list of sites: %v", err)
	}
	for _, body := range []string{"junk", strings.Repeat("x", 100)} { // wrong digest; too long
		if err := put(c, "backups/"+strings.Repeat("0", 64)+"?size=4&offset=0", body); !api.Invalid.In(err) {
			t.Errorf("a bad backup: %v", err)
		}
	}
	for _, instance := range []string{"a", "b", "a"} {
		must(f.asSite(liar).Stream(t.Context(), http.MethodGet, "/v1/link/desired?instance="+instance, nil))
	}
	if a := f.awaitAlarm("site-doubled"); a.Site != "liar" {
		t.Errorf("got %+v", a)
	}
}

// TestStalledDocuments starts nine uploads that never end, as a site without an admission. The hub reads only eight.
func TestStalledDocuments(t *testing.T) {
	t.Parallel()
	const path = "/v1/link/documents"
	f := startHub(t, "")
	unknown := must(f.NewSite(t.Context(), "unknown", "shops", f.first))
	c := f.asSite(unknown)
	results := make(chan error, 9)
	var uploads []io.Closer
	for range cap(results) {
		body, upload := io.Pipe()
		uploads = append(uploads, upload)
		go func() {
			_, err := c.Stream(t.Context(), http.MethodPut, path, body)
			results <- err
		}()
	}
	await(t, "refusal", func() (int, bool) { return len(results), len(results) > 0 })
	if err := <-results; !api.Busy.In(err) {
		t.Errorf("one upload too many: %v", err)
	}
	check(t, f.asSite(f.site("known", "shops")).Do(t.Context(), http.MethodPut, path, api.FleetDocuments{}, nil))
	for _, upload := range uploads {
		upload.Close()
	}
	for range cap(results) - 1 {
		<-results
	}
	check(t, c.Do(t.Context(), http.MethodPut, path, api.FleetDocuments{Admission: unknown.Admission}, nil))
}

// removed returns a site that was removed, and checks that it cannot add itself again.
func (f *fixture) removed() *hubtest.Site {
	s := f.site("removed", "shops")
	check(f.t, f.admin.Do(f.t.Context(), http.MethodDelete, "/v1/sites/removed", nil, nil))
	own := api.FleetDocuments{Admission: s.Admission}
	if err := f.asSite(s).Do(f.t.Context(), http.MethodPut, "/v1/link/documents", own, nil); !api.Conflict.In(err) {
		f.t.Errorf("a removed site's admission: %v", err)
	}
	return s
}

// TestOtherGroup calls every route as an admin of another group, and as a stranger.
func TestOtherGroup(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.sites("secret", 1)[0]
	site.With(func(s *hubtest.State) { s.Closed = true })
	raise(site, "disk-failing", "secret")
	f.push("2.0")
	f.update("2.0")
	names := strings.NewReplacer("{site}", site.Name, "{alarm}", f.awaitAlarm("disk-failing").ID,
		"{campaign}", get[api.Campaign](f, "/v1/campaigns/latest").ID, "{release}", "edge:1.0", "{backup}", "latest")
	outsider := f.person("bob", "admin", "shops").Client
	cert := must(certificate.SelfSign(f.Key, "stranger", "x", time.Now()))
	stranger := link.NewClient(f.Charter.Link(link.Route{}, tlsPair(cert, f.Key)))
	defer stranger.Close()
	bodies := map[string]string{
		"/v1/campaigns": `{"version":"2.0"}`, "/v1/sites/{site}/labels": `{"set":{"a":"b"}}`,
		"/v1/receivers/{receiver}": `{"type":"webhook","url":"https://` + f.address + `/"}`,
	}
	var document struct {
		Paths map[string]map[string]map[string]any
	}
	check(t, json.Unmarshal(must(hub.OpenAPI()), &document))
	for path, methods := range document.Paths {
		for method, operation := range methods {
			if operation["summary"] == "" || operation["description"] == "" {
				t.Errorf("operations.yaml does not describe %s %s", method, path)
			}
			target := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(names.Replace(path), "x") + "?q=openssl&target=api"
			for _, c := range []*link.Client{outsider, stranger} {
				body := strings.NewReader("{}")
				if bodies[path] != "" {
					body = strings.NewReader(bodies[path])
				}
				response, err := c.Stream(t.Context(), strings.ToUpper(method), target, body)
				if _, refused := errors.AsType[*api.Problem](err); refused || operation["x-access"] == "anyone" {
					continue
				}
				check(t, err)
				text := string(must(io.ReadAll(response)))
				if c == stranger || strings.Contains(text, "secret") || strings.Contains(text, "\"update\"") ||
					method != "get" && path != "/v1/tickets" {
					t.Errorf("%s %s is served: %s", method, path, text)
				}
			}
		}
	}
	if _, err := outsider.Stream(t.Context(), http.MethodPost, "/v2/edge/blobs/uploads/", nil); !api.Denied.In(err) {
		t.Errorf("a push: %v", err)
	}
	for _, r := range get[api.HubPage[api.Record]](f, "/v1/audit").Items {
		if r.Actor == "person/bob" && r.Result == "ok" && r.Action != "issue sign-in link" {
			t.Errorf("the outsider changed something: %+v", r)
		}
	}
}

// connectProxy returns an HTTP proxy that connects only to one address, and counts its tunnels.
func connectProxy(t *testing.T, only string, tunnels *atomic.Int64) *url.URL {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodConnect || r.Host != only {
			http.Error(w, "not the hub", http.StatusForbidden)
			return
		}
		hub, err := net.Dial("tcp", only)
		if err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}
		site, _, _ := http.NewResponseController(w).Hijack()
		io.WriteString(site, "HTTP/1.1 200 OK\r\n\r\n")
		tunnels.Add(1)
		link.Join(t.Context(), site, hub)
	}))
	t.Cleanup(proxy.Close)
	return must(url.Parse(proxy.URL))
}

// TestCalls fills a proxied link with calls that nobody reads, and checks that reports still pass.
func TestCalls(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	site := f.site("shop", "shops")
	tunnels := new(atomic.Int64)
	site.Route.Proxy = http.ProxyURL(connectProxy(t, f.address, tunnels))
	call := func(c *hubclient.Client, target string) (net.Conn, error) {
		return c.Call(t.Context(), "/v1/sites/shop/calls?target="+target)
	}
	if _, err := call(f.admin, "api"); !api.Conflict.In(err) {
		t.Errorf("a site that is not connected: %v", err)
	}
	site.Start()
	f.awaitSites("state=connected", 1)
	if _, err := call(f.admin, "metrics"); !api.Invalid.In(err) || tunnels.Load() == 0 {
		t.Errorf("an unknown target: %v; %d tunnels", err, tunnels.Load())
	}
	sent := bytes.Repeat([]byte("roost"), 200_000)
	conn := must(call(f.admin, "ssh"))
	go conn.Write(sent)
	if got := must(io.ReadAll(io.LimitReader(conn, int64(len(sent))))); !bytes.Equal(got, sent) {
		t.Errorf("%d of %d bytes came back", len(got), len(sent))
	}
	admins := []*hubclient.Client{f.admin, f.person("bob", "admin")}
	for i := range api.MaxCalls - 1 {
		stalled := must(call(admins[i%2], "api"))
		defer stalled.Close()
		go stalled.Write(sent)
	}
	if _, err := call(f.admin, "api"); !api.Busy.In(err) {
		t.Errorf("one call too many: %v", err)
	}
	raise(site, "disk-failing", "during the calls")
	f.awaitAlarm("disk-failing")
	conn.Close()
	await(t, "free place for a call", func() (error, bool) { _, err := call(f.admin, "api"); return err, err == nil })
}

// TestReceivers sends the alarms of selected sites to a webhook that fails at first.
func TestReceivers(t *testing.T) {
	t.Parallel()
	f := startHub(t, "")
	shop := f.sites("shops", 1)[0]
	mill := f.sites("mills", 1)[0]
	got := make(chan api.Notification, 10)
	requests := new(atomic.Int64)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var n api.Notification
		if json.NewDecoder(r.Body).Decode(&n) != nil || requests.Add(1) == 1 {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		got <- n
	}))
	defer server.Close()
	r := api.HubReceiver{Select: "group=shops", Receiver: api.Receiver{
		Type: api.Webhook, URL: server.URL + "/token", Delays: map[api.Severity]string{api.Critical: "0s"},
		Severity: api.Critical,
	}}
	check(t, f.admin.Do(t.Context(), http.MethodPut, "/v1/receivers/hook", r, nil))
	raise(mill, "fan-failed", "not selected")
	f.awaitAlarm("fan-failed")
	raise(shop, "disk-failing", "Disk is failing")
	next := func() api.Notification {
		return await(t, "notification", func() (n api.Notification, ok bool) {
			ok = len(got) > 0
			if ok {
				n = <-got
			}
			return n, ok
		})
	}
	if n := next(); n.Change != "raised" || n.More != 0 || n.Alarm.Title != "shops-0: Disk is failing" {
		t.Errorf("got %+v", n)
	}
	f.ahead.Add(int64(11 * time.Minute))
	shop.With(func(s *hubtest.State) { s.Alarms = nil })
	if n := next(); n.Change != "cleared" || n.Alarm.Entity != "site/shops-0" {
		t.Errorf("got %+v", n)
	}
	if listed := string(get[json.RawMessage](f, "/v1/receivers")); strings.Contains(listed, "token") {
		t.Errorf("the list has the URL: %s", listed)
	}
}
