package hub_test

import (
	"crypto/ecdsa"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubtest"
	"roost/appliance/trust"
)

// mockHub has the hub's key, permits everything, and sends a site whatever is put into its channel.
func mockHub(t *testing.T) (*fixture, chan api.Desired) {
	f := newFixture(t, "")
	desired := make(chan api.Desired)
	links := link.NewListener("link")
	outer := httptest.NewUnstartedServer(nil)
	check(t, f.NewHub(filepath.Join(t.TempDir(), "mock"), "https://"+outer.Listener.Addr().String()))
	own := tlsPair(must(certificate.SelfSign(f.HubKey, "hub", "x", time.Now())), f.HubKey)
	outer.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, err := link.Accept(w, r, own, 0); err == nil {
			links.Offer(t.Context(), conn)
		}
	})
	inner := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for r.URL.Path == "/v1/link/desired" && http.NewResponseController(w).Flush() == nil {
			select {
			case d := <-desired:
				json.NewEncoder(w).Encode(d)
			case <-r.Context().Done():
				return
			}
		}
	})}
	outer.StartTLS()
	go inner.Serve(links)
	t.Cleanup(func() { inner.Close(); outer.Close() })
	return f, desired
}

// TestStolenHub sends a site what a thief of the hub's key could. The site refuses each, and does not change.
func TestStolenHub(t *testing.T) {
	t.Parallel()
	f, desired := mockHub(t)
	running := api.ReleaseRef{Name: "edge", Version: "2.0"}
	site := must(f.NewSite(t.Context(), "shop", "shops", running))
	other := must(f.NewSite(t.Context(), "mill", "mills", running))
	moved := &hubtest.Site{ID: site.ID, Admission: other.Admission}
	foreign := &fixture{Fleet: must(hubtest.New(filepath.Join(t.TempDir(), "foreign"), "https://hub.example"))}
	people := func(serial int64, list ...api.Person) *api.People {
		return &api.People{DocumentHeader: f.Charter.Header(api.DocumentVersion{}, time.Unix(serial, 0)), People: list}
	}
	thief := api.Person{Name: "thief", Key: trust.ShowKey(&f.HubKey.PublicKey), Role: "admin"}
	miller := api.Person{Name: "miller", Key: trust.ShowKey(&foreign.Key.PublicKey), Role: "admin",
		Groups: []string{"mills"}}
	applied := f.order(f.Admin, site, 10, `{"ntp":["a.example"]}`)
	must(site.Manager.ApplyOrder(t.Context(), fleet.Actor{}, &api.FleetDocuments{
		People: must(charter.Sign(people(10, miller), f.Admin)), Order: &applied,
	}))
	before := string(must(json.Marshal(must(site.Manager.Membership(t.Context())).Documents)))
	site.Start()
	t.Cleanup(site.Stop)

	const evil = `{"ntp":["evil.example"]}`
	order := func(o api.SignedDocument) api.Desired { return api.Desired{Configure: &api.Task{Order: &o}} }
	documents := func(d api.FleetDocuments) api.Desired { return api.Desired{Documents: d} }
	unsigned := f.order(f.Admin, site, 20, evil)
	changed := f.order(f.Admin, site, 20, `{}`)
	unsigned.Signature = nil
	changed.Document = unsigned.Document
	forged := f.Charter.Charter
	forged.Version.Serial++
	for i, test := range []struct {
		want string
		api.Desired
	}{
		{"order: its signature is missing", order(unsigned)},
		{"order: its signature is missing or wrong", order(changed)},
		{"order: it is missing", api.Desired{Configure: &api.Task{}}},
		{"order: its signer is not an operator", order(f.order(f.HubKey, site, 20, evil))},
		{"order: its signer is not an operator of group shops", order(f.order(foreign.Key, site, 20, evil))},
		{"order: it is not newer", order(f.order(f.Admin, site, 9, evil))},
		{"order: it was made for another name or group", order(f.order(f.Admin, moved, 20, evil))},
		{"order: it is for another site", order(f.order(f.Admin, other, 20, evil))},
		{"order: it belongs to another fleet", order(foreign.order(f.Admin, site, 20, evil))},
		{"order: its signature is missing or wrong", order(*site.Admission)},
		{"people: its signer is not", documents(api.FleetDocuments{People: must(charter.Sign(people(20, thief),
			f.HubKey))})},
		{"people: it is not newer", documents(api.FleetDocuments{People: must(charter.Sign(people(9, thief),
			f.Admin))})},
		{"charter: it is not signed by", documents(api.FleetDocuments{Charter: must(charter.Sign(&forged, f.HubKey))})},
		{"admission: it is", documents(api.FleetDocuments{Admission: other.Admission})},
		{"no host runs an older", api.Desired{Update: &api.Task{Releases: []api.ReleaseRef{{Name: "edge",
			Version: "1.0"}}}}},
		{"no host runs an older", api.Desired{Update: &api.Task{Releases: []api.ReleaseRef{{Name: "evil",
			Version: "9"}}}}},
	} {
		for _, task := range []*api.Task{test.Update, test.Configure} {
			if task != nil {
				task.ID = fmt.Sprint(i)
				task.MayBegin = true
			}
		}
		for _, step := range []struct {
			want string
			api.Desired
		}{test, {}} {
			desired <- step.Desired
			await(t, "problem "+step.want, func() (string, bool) {
				got := site.State().Problems["hub-request-refused"]
				return got, strings.Contains(got, step.want) && (got == "") == (step.want == "")
			})
		}
	}
	after := string(must(json.Marshal(must(site.Manager.Membership(t.Context())).Documents)))
	if state := site.State(); after != before || len(state.Configs) != 2 || len(state.Updates)+len(state.Depot) > 0 {
		t.Errorf("the site has changed: %+v", state)
	}
}

// TestRepeatedOrder delivers an order again after the site has rolled it back.
func TestRepeatedOrder(t *testing.T) {
	t.Parallel()
	f, desired := mockHub(t)
	f.Timing.Deadline = time.Millisecond
	site := must(f.NewSite(t.Context(), "shop", "shops", api.ReleaseRef{Name: "edge", Version: "1.0"}))
	site.With(func(s *hubtest.State) { s.Blocked = hasDNS })
	site.Start()
	t.Cleanup(site.Stop)
	bad := f.order(f.Admin, site, 10, `{"dns":["192.0.2.1"]}`)
	for i, step := range []struct {
		order     api.SignedDocument
		reason    string
		revisions int
	}{
		{f.order(f.Admin, site, -1, `{"ntp":["former.example"]}`), "older than the site's membership", 1},
		{bad, "could not reach the hub", 3},
		{bad, "one that failed", 3},
		{f.order(f.Admin, site, 9, `{"ntp":["old.example"]}`), "one that failed", 3},
		{f.order(f.Admin, site, 11, `{"ntp":["new.example"]}`), "", 4},
	} {
		id := fmt.Sprint(i)
		desired <- api.Desired{Configure: &api.Task{ID: id, Order: &step.order, MayBegin: true}}
		task := await(t, "end of task "+id, func() (*api.TaskStatus, bool) {
			var report api.FleetReport
			check(t, json.Unmarshal(must(site.Manager.Report(t.Context())), &report))
			s := report.Configure
			return s, s != nil && s.ID == id && s.State.Finished()
		})
		if n := len(site.State().Configs); n != step.revisions || !strings.Contains(task.Reason, step.reason) {
			t.Fatalf("got %+v and %d revisions, want %q and %d", task, n, step.reason, step.revisions)
		}
	}
}

// FuzzDocuments gives a site documents of any content that an admin has signed. What it accepts must stay usable.
func FuzzDocuments(f *testing.F) {
	fl := must(hubtest.New(f.TempDir(), "https://hub.example"))
	header := `{"fleet":"` + fl.Charter.Charter.Fleet + `","version":{"serial":1},`
	f.Add(header + `"people":[{"name":"bob","key":"` + trust.ShowKey(&fl.HubKey.PublicKey) + `","role":"reader"}]}`)
	f.Add(header + `"people":[{"name":"a b","key":"x"}],"site":"s","root":"r","config":{"ntp":null}}`)
	f.Fuzz(func(t *testing.T, text string) {
		sign := func(kind string) *api.SignedDocument {
			signature := must(ecdsa.SignASN1(rand.Reader, fl.Admin, trust.Statement(kind, []byte(text))))
			return &api.SignedDocument{Document: []byte(text), Key: trust.ShowKey(&fl.Admin.PublicKey),
				Signature: signature}
		}
		if a, err := fl.Charter.Admission(sign("admission"), api.DocumentVersion{}); err == nil {
			check(t, charter.CheckName("site", a.Name))
		}
		fl.Charter.Order(sign("order"), &api.Admission{Site: "s"}, api.DocumentVersion{})
		if next, err := fl.Charter.With(api.FleetDocuments{People: sign("list of people")}); err == nil {
			for _, p := range next.Everyone() {
				if _, err := trust.ReadKey(p.Key); err != nil || strings.Contains(p.Name, " ") ||
					api.RoleRank(p.Role) == 0 {
					t.Errorf("it has accepted %+v", p)
				}
			}
		}
	})
}
