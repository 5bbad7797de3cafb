package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	certs "roost/appliance/api/certificate"
	"roost/appliance/backup/data"
	"roost/appliance/component/inspection"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/component/volume/repair"
	"roost/appliance/component/workload"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/notify"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/manager/fault/usage"
	"roost/appliance/manager/host"
	"roost/appliance/manager/host/bmc"
	"roost/appliance/manager/host/encryption"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/manager/service/fence"
	"roost/appliance/manager/service/group"
	"roost/appliance/manager/service/verify"
	"roost/appliance/manager/software"
	"roost/appliance/rest"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

type emptyDepot struct{}

func (emptyDepot) Release(_ context.Context, d images.Digest) (*api.Release, *images.Needs, error) {
	return nil, nil, api.NotFound.Errorf("cannot find release %s", d)
}

func (emptyDepot) Releases(context.Context) ([]api.Release, error) { return []api.Release{}, nil }

// office is a server with one person of each role, a host, a host whose key was replaced, and a stranger.
type office struct {
	t       *testing.T
	server  *Server
	handler http.Handler
	store   *store.Store
	callers map[string]*tls.ConnectionState

	repairs   *repair.Manager
	workloads *workload.Manager

	inspections *inspection.Manager
}

func newOffice(t *testing.T) *office {
	t.Helper()
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	key, _ := certs.NewKey()
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	o := &office{t: t, store: s, callers: map[string]*tls.ConnectionState{"nobody": {}}}
	o.callers["root"] = connection(t, root.RootPEM())
	site := &api.Site{Schema: 1, Name: "lab", Operators: map[images.Digest]string{}}
	for _, name := range []string{"reader", "operator", "admin", "dismissed"} {
		key, _ := certs.NewKey()
		cert, err := root.Operator(key.Public(), name, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		o.callers[name] = connection(t, cert)
		if name != "dismissed" {
			site.Operators[trust.Fingerprint(key.Public())] = name + " " + name
		}
	}
	hosts := map[string]*api.Host{}
	for _, id := range []string{"host", "replaced", "removed"} {
		key, _ := certs.NewKey()
		cert, err := root.Node(key.Public(), id, "worker", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		o.callers[id] = connection(t, cert)
		hosts[id] = &api.Host{
			Schema: 1, ID: id, Name: id, Phase: api.InService, Personality: "worker",
			HostAdmission: api.HostAdmission{Fingerprint: trust.Fingerprint(key.Public())},
		}
	}
	hosts["replaced"].Fingerprint = "sha256:other"
	delete(hosts, "removed")
	stranger, _ := trust.NewKey(time.Now())
	self, _ := stranger.Certificate()
	o.callers["stranger"] = connection(t,
		string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: self.Certificate[0]})))
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, site)
		for _, h := range hosts {
			store.Hosts().Put(tx, h)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	registry := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusOK) })
	configs := config.New(config.Config{Store: s})
	hostManager := host.New(host.Config{Store: s})
	enrollment := enroll.New(enroll.Config{Store: s, Authority: root, Depot: emptyDepot{}})
	graphs := usage.New(usage.Config{Store: s})
	vms := vm.New(vm.Config{Store: s})
	vmImages := vmimage.New(vmimage.Config{
		Store:    s,
		Importer: &vmimage.Importer{Dir: t.TempDir()},
		Connect: func(context.Context) (*session.Session, error) {
			return nil, api.Conflict.Errorf("the site does not run OpenStack")
		},
	})
	o.repairs = repair.New(s)
	o.workloads = workload.New(s)
	o.inspections = inspection.New(s)
	o.server = New(Config{
		Store: s, Authority: root, Depot: emptyDepot{}, Registry: registry,
		Configs: configs, Enroll: enrollment, Host: hostManager, Usage: graphs,
		BMCs:     bmc.New(bmc.Config{Store: s}),
		Trust:    trust.New(s, root),
		Software: software.New(software.Config{Store: s, Depot: emptyDepot{}}),
		Faults:   fault.New(fault.Config{Store: s}),
		Messages: notify.New(notify.Config{Store: s}),
		Remote:   remote.NewBroker(s, time.Millisecond, nil),
		Firewall: firewall.New(s, nil),
		Routes: slices.Concat(
			GroupRoutes(group.New(group.Config{Store: s})),
			FenceRoutes(fence.New(fence.Config{Store: s})),
			EncryptionRoutes(&encryption.Manager{Store: s}, hostManager, enrollment),
			WorkloadRoutes(o.workloads),
			InspectionRoutes(o.inspections),
			VolumeRoutes(o.repairs),
			VMRoutes(vms, graphs),
			VMImageRoutes(vmImages, vms),
			VerificationRoutes(verify.New(verify.Config{Store: s})),
			DataBackupRoutes(data.New(data.Config{Store: s, Site: configs.Site})),
		),
	})
	o.handler = o.server.Handler()
	return o
}

func connection(t *testing.T, chain string) *tls.ConnectionState {
	t.Helper()
	block, _ := pem.Decode([]byte(chain))
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		t.Fatal(err)
	}
	return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{cert}}
}

func (o *office) call(caller, method, path, body string) *httptest.ResponseRecorder {
	return o.callWithin(context.Background(), caller, method, path, body)
}

func (o *office) callWithin(ctx context.Context, caller, method, path, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, method, path, strings.NewReader(body))
	r.RemoteAddr = "10.0.0.1:1234"
	r.TLS = o.callers[caller]
	if strings.HasPrefix(path, "/v1/watch") { // it would not end
		ctx, cancel := context.WithTimeout(r.Context(), 50*time.Millisecond)
		defer cancel()
		r = r.WithContext(ctx)
	}
	w := httptest.NewRecorder()
	o.handler.ServeHTTP(w, r)
	return w
}

// TestFormerHostsHaveNoAccess: a host that waits to be taken back can do no more than ask. The site notices when the
// authority of a retired controller has signed its certificate.
func TestFormerHostsHaveNoAccess(t *testing.T) {
	o := newOffice(t)
	chain := o.callers["removed"].PeerCertificates
	if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		store.Hosts().Put(tx, &api.Host{
			Schema: 1, ID: "removed", Name: "w", Phase: api.Discovered, Personality: "worker",
			HostAdmission: api.HostAdmission{Fingerprint: trust.Fingerprint(chain[0].PublicKey)},
		})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, r := range o.server.routes {
		if w := o.call("removed", r.Method, pathParameter.ReplaceAllString(r.Path, "x"), "{}"); r.access == node &&
			w.Code != http.StatusGone {
			t.Errorf("%s %s: %d %s", r.Method, r.Path, w.Code, w.Body)
		}
	}
	if w := o.call("removed", http.MethodGet, "/v2/edge/tags/list", ""); w.Code != http.StatusGone {
		t.Errorf("registry: %d", w.Code)
	}
	key, _ := certs.NewKey()
	authority, err := o.server.config.Authority.Intermediate(key.Public(), "c1", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	controller, err := trust.OpenAuthority([]byte(authority+o.server.config.Authority.RootPEM()), key)
	if err != nil {
		t.Fatal(err)
	}
	node, _ := certs.NewKey()
	text, err := controller.Node(node.Public(), "h1", "worker", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	o.callers["h1"] = &tls.ConnectionState{}
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			t.Fatal(err)
		}
		o.callers["h1"].PeerCertificates = append(o.callers["h1"].PeerCertificates, cert)
	}
	for _, want := range []bool{false, true} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/v1/node/adopt", nil)
		r.TLS = o.callers["h1"]
		if is, err := o.server.usesRetiredCA(&call{ctx: t.Context(), request: r}); is != want || err != nil {
			t.Errorf("signed by a retired authority: %t, %v, want %t", is, err, want)
		}
		if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
			trust.RegisterAuthority(tx, "c1", trust.Fingerprint(key.Public()), nil)
			trust.Retire(tx, "c1")
			return nil
		}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestProblems(t *testing.T) {
	o := newOffice(t)
	for _, test := range []struct {
		method, path, body string
		status             int
		kind               api.Kind
	}{
		{"GET", "/v1/hosts/none", "", 404, api.NotFound},
		{"GET", "/v1/nothing", "", 404, api.NotFound},
		{"POST", "/v1/hosts/host/approve", `{"personality":"worker","nmae":"x"}`, 400, api.Invalid},
		{"POST", "/v1/hosts/host/approve", `{"personality":"king"}`, 400, api.Invalid},
		{"POST", "/v1/hosts/host/approve", `{"personality":"worker"}{}`, 400, api.Invalid},
		{"POST", "/v1/hosts/host/approve", `{`, 400, api.Invalid},
		{"POST", "/v1/hosts/host/approve", strings.Repeat(" ", rest.BodyLimit+1) + "{}", 400, api.Invalid},
		{"POST", "/v1/hosts/host/rollback", "{}", 409, api.Conflict},
		{"POST", "/v1/hosts/none/journal", "{}", 404, api.NotFound},
		{"POST", "/v1/hosts/host/journal", `{"lines":-1}`, 400, api.Invalid},
		{"GET", "/v1/hosts?limit=0", "", 400, api.Invalid},
		{"GET", "/v1/hosts?limit=5000", "", 400, api.Invalid},
		{"GET", "/v1/watch?kinds=grant", "", 400, api.Invalid},
		{"GET", "/v1/watch?after=x", "", 400, api.Invalid},
		{"GET", "/v1/updates/latest", "", 404, api.NotFound},
		{"GET", "/v1/alarms?all=maybe", "", 400, api.Invalid},
		{"GET", "/v1/alarms?holds=most", "", 400, api.Invalid},
		{"GET", "/v1/alarms/disk-failing", "", 404, api.NotFound},
		{"POST", "/v1/alarms/disk-failing/acknowledge", `{"note":""}`, 404, api.NotFound},
		{"POST", "/v1/updates", `{"release":{"version":"9"}}`, 404, api.NotFound},
	} {
		w := o.call("operator", test.method, test.path, test.body)
		var p api.Problem
		if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil {
			t.Errorf("%s %s: %v in %s", test.method, test.path, err, w.Body)
			continue
		}
		if w.Code != test.status || p.Status != test.status || p.Kind != test.kind ||
			p.Type != "urn:roost:problem:"+string(test.kind) ||
			w.Header().Get("Content-Type") != "application/problem+json" || !strings.HasPrefix(p.Detail, "cannot ") {
			t.Errorf("%s %s: %d %+v", test.method, test.path, w.Code, p)
		}
	}
	// Refused mutations of operators are in the audit record; those of strangers are not.
	o.call("stranger", "POST", "/v1/hosts/host/approve", "{}")
	w := o.call("reader", "GET", "/v1/audit", "")
	if !strings.Contains(w.Body.String(), `"action":"roll back host"`) ||
		strings.Contains(w.Body.String(), "enrolling/") {
		t.Errorf("audit record: %s", w.Body)
	}
}

func TestOperatorsStayPrivate(t *testing.T) {
	o := newOffice(t)
	if w := o.call("nobody", "GET", "/v1/site", ""); w.Code != 200 || strings.Contains(w.Body.String(), "operators") {
		t.Errorf("a stranger sees %s", w.Body)
	}
	if w := o.call("reader", "GET", "/v1/site", ""); !strings.Contains(w.Body.String(), "operators") {
		t.Errorf("an operator sees %s", w.Body)
	}
}

// TestControllersAreNamed: every answer says where the site's controllers are, also those of the registry and refusals.
func TestControllersAreNamed(t *testing.T) {
	o := newOffice(t)
	for _, want := range []string{"https://10.0.0.2:7443", "https://10.0.0.2:7443,https://10.0.0.3:7443"} {
		_, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
			site := store.Sites().Get(tx, "site")
			site.Controllers = strings.Split(want, ",")
			store.Sites().Put(tx, site)
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		o.wantControllers(want)
	}
	if _, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Schema: 1, Revision: 1, Config: &spec.SiteConfig{
			Schema: 1, Addresses: []string{"10.0.0.100/24", "fd00::100/64"},
		}})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	o.wantControllers("https://10.0.0.2:7443,https://10.0.0.3:7443,https://10.0.0.100:7443,https://[fd00::100]:7443")

	// A controller that cannot read the current list does not repeat its last one.
	failed, cancel := context.WithCancel(t.Context())
	cancel()
	o.server.refresh(failed)
	if got := o.call("nobody", http.MethodGet, "/v1/site", "").Header().Get(api.ControllersHeader); got != "" {
		t.Errorf("after a failed refresh, the response names %q", got)
	}
}

func (o *office) wantControllers(want string) {
	o.t.Helper()
	o.server.refresh(o.t.Context())
	for _, path := range []string{"/v1/site", "/v1/hosts", "/v1/nothing", "/v2/"} {
		w := o.call("nobody", http.MethodGet, path, "")
		if got := w.Header().Get(api.ControllersHeader); got != want {
			o.t.Errorf("%s, answered with %d, names %q, want %q", path, w.Code, got, want)
		}
	}
}

// TestWatchResumes reads events over HTTP, breaks off, and goes on after the last one seen.
func TestWatchResumes(t *testing.T) {
	o := newOffice(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.TLS = o.callers["reader"]
		o.handler.ServeHTTP(w, r)
	}))
	server.Start()
	defer server.Close()
	var first int64
	rename := func(name string) {
		revision, err := o.store.Update(t.Context(), func(tx *store.Tx) error {
			store.Hosts().Put(tx, &api.Host{ID: "h", Name: name})
			store.TableOf[api.Grant]("grant").PutAs(tx, "h", &api.Grant{Chain: "secret"})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if first == 0 {
			first = revision
		}
	}
	rename("one")
	rename("two")
	rename("three")
	read := func(after int64, want int) (got []api.Event) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		r, _ := http.NewRequestWithContext(ctx, "GET", server.URL+"/v1/watch?kinds=host", nil)
		r.Header.Set("Last-Event-ID", fmt.Sprint(after))
		response, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		buffer := make([]byte, 64<<10)
		text := ""
		for strings.Count(text, "data: ") < want {
			n, err := response.Body.Read(buffer)
			if err != nil {
				t.Fatal(err)
			}
			text += string(buffer[:n])
		}
		if strings.Contains(text, "secret") {
			t.Error("the watch shows a grant")
		}
		for _, line := range strings.Split(text, "\n") {
			if data, ok := strings.CutPrefix(line, "data: "); ok {
				var e api.Event
				if err := json.Unmarshal([]byte(data), &e); err != nil {
					t.Fatal(err)
				}
				got = append(got, e)
			}
		}
		return got
	}
	events := read(first-1, 2)
	if !strings.Contains(string(events[0].Object), `"one"`) || !strings.Contains(string(events[1].Object), `"two"`) {
		t.Fatalf("events %+v", events)
	}
	if rest := read(events[1].Revision, 1); !strings.Contains(string(rest[0].Object), `"three"`) {
		t.Errorf("resumed with %+v", rest)
	}
}

// TestWatchTransaction: of the events of one transaction the last alone has an id, so that nobody resumes in the
// middle of it.
func TestWatchTransaction(t *testing.T) {
	w := httptest.NewRecorder()
	out := &eventWriter{w: w, control: http.NewResponseController(w)}
	if err := out.send([]api.Event{{Revision: 7, Kind: "host"}, {Revision: 7, Kind: "update"}}); err != nil {
		t.Fatal(err)
	}
	if text := w.Body.String(); strings.Count(text, "data: ") != 2 || strings.Count(text, "id: 7\n") != 1 ||
		!strings.Contains(text, "id: 7\nevent: update\n") {
		t.Errorf("sent %s", text)
	}
}

// FuzzBody gives any bytes to every route that takes a body: they are refused, or are a value that survives its own
// JSON.
func FuzzBody(f *testing.F) {
	routes := (&Server{}).table()
	for _, seed := range []string{`{}`, `{"personality":"worker","name":"w1"}`,
		`{"release":{"digest":"sha256:00"},"only":["a"],"parallelism":3}`,
		`{"schema":1,"inventory":{"nics":[{"mac":"52:54:00:00:00:01"}]}}`,
		`{"schema":1,"software":{"failures":[{"log":["x"]}]}}`, `{} {}`, `[`, `null`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		for _, r := range routes {
			if r.In == nil {
				continue
			}
			value, err := r.Decode(body)
			if err != nil {
				continue
			}
			again, err := json.Marshal(value)
			if err != nil {
				t.Fatalf("%s %s: %v", r.Method, r.Path, err)
			}
			if _, err := r.Decode(again); err != nil {
				t.Errorf("%s %s does not take its own %s: %v", r.Method, r.Path, again, err)
			}
		}
	})
}
