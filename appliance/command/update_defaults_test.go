package command

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/component/access"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/depot"
	"roost/images/depot/depottest"
	"roost/images/imagestest"
	"roost/images/release/releasetest"
)

const (
	release03 = `{"name": "edge", "version": "3", "declaration": {"features": ["placement"]}}`
	release04 = `{"name": "edge", "version": "4", "declaration": {"features": ["placement", "secret-rotation"]}}`

	oldSettings = `"ceph": {}, "openstack": {}, "kubernetes": {}, "network": {"ethernets": {"a": {}, "b": {}},
		"bonds": {"bond0": {"interfaces": ["a", "b"], "parameters": {"mode": "802.3ad"}}}}`
)

// earlierSite is a fake of the API, the registry and the Kubernetes API of a site before this release.
type earlierSite struct {
	t       *testing.T
	own     *client.Context
	file    string   // of the context
	depot   string   // the site's
	source  string   // another depot
	refuses []string // fields that the site does not know

	mu        sync.Mutex        // guards the fields below
	responses map[string]string // by path; other GET requests are refused
	changes   []string          // URIs of the requests other than GET
}

// newEarlierSite returns a site that was created by release 0.3, and runs a release. The other depot has version 4 of
// release 0.4, and version 5 of this release.
func newEarlierSite(t *testing.T, running string) *earlierSite {
	s := &earlierSite{t: t, depot: t.TempDir(), source: t.TempDir(), refuses: []string{`"level"`}}
	s.responses = map[string]string{
		"/v1/hosts": `{"items": [{"id": "c", "name": "controller-0", "phase": "in-service",
			"personality": "controller", "software": {"running": ` + running + `}}]}`,
		"/v1/site/status":    `{"placement": {"accounts": {"shared": true}}}`,
		"/v1/site/config":    `{` + oldSettings + `}`,
		"/v1/hosts/c/config": `{` + oldSettings + `}`,
		"/v1/alarms": `{"items": [{"kind": "kubernetes-hosts-unprotected", "state": "pending"},
			{"kind": "kubernetes-ingress-unprotected", "state": "standing"}]}`,
		ingressesPath: `{"items": [
			{"metadata": {"namespace": "shop", "name": "admin", "uid": "1"}, "spec": {"ingressClassName": "roost"}},
			{"metadata": {"namespace": "shop", "name": "web", "uid": "2"},
				"spec": {"ingressClassName": "roost", "tls": [{"hosts": ["a.site"]}]}},
			{"metadata": {"namespace": "shop", "name": "again", "uid": "4"},
				"spec": {"ingressClassName": "roost", "rules": [{"host": "b.site"}]}},
			{"metadata": {"namespace": "shop", "name": "foreign", "uid": "5"}, "spec": {"rules": [{"host": "a.site"}]}},
			{"metadata": {"namespace": "shop", "name": "valid", "uid": "6",
				"annotations": {"kubernetes.io/ingress.class": "roost"}}, "spec": {"rules": [{"host": "a.site"}]}}]}`,
		"/api/v1/events": `{"type": "ADDED", "object": {"involvedObject": {"uid": "2"}, "message": "no secret"}}
			{"type": "ADDED", "object": {"involvedObject": {"uid": "3"}, "message": "of a deleted Ingress"}}
			{"type": "DELETED", "object": {"involvedObject": {"uid": "2"}, "message": "no secret"}}
			{"type": "ADDED", "object": {"involvedObject": {"uid": "1"}, "message": "an annotation"}}`,
	}
	s.publish(s.source, "4")
	s.publish(s.source, "5")
	s.serve()
	return s
}

func (s *earlierSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *earlierSite) publish(dir string, version images.Version) {
	r := imagestest.Release("edge", version)
	r.Declaration = images.Declare(nil)
	if version == "4" {
		r.Declaration.Level = 0
	}
	depottest.Publish(s.t, dir, r, releasetest.Key(s.t))
}

// serve starts a server whose self-signed certificate also is the site's root, the cluster's CA and the operator's.
func (s *earlierSite) serve() {
	key, err := certificate.NewKey()
	s.check(err)
	root := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
		DNSNames: []string{client.ServerName, "localhost"}, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	sign := func(public any) string {
		der, _ := x509.CreateCertificate(nil, root, root, public, key) // the handshake fails without it
		return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
	}
	private, err := trust.EncodeKey(key)
	s.check(err)
	s.own = &client.Context{Site: "shop", Root: sign(key.Public()), Key: string(private)}
	s.own.Certificate = s.own.Root
	pair, err := tls.X509KeyPair([]byte(s.own.Root), private)
	s.check(err)
	registry, err := depot.NewRegistry(s.depot, depot.RegistryConfig{
		Allow: func(*http.Request, bool, string) error { return nil },
	})
	s.check(err)
	mux := http.NewServeMux()
	mux.Handle("/v2/", registry)
	mux.HandleFunc("/", s.respond)
	mux.HandleFunc("/v1/components/kubernetes/access", func(w http.ResponseWriter, r *http.Request) {
		var in api.CredentialRequest
		json.NewDecoder(r.Body).Decode(&in)
		block, _ := pem.Decode([]byte(in.Requests[access.KubernetesOperator]))
		request, _ := x509.ParseCertificateRequest(block.Bytes)
		json.NewEncoder(w).Encode(api.Credentials{
			Address: s.own.URL, Authorities: map[string]string{access.KubernetesCA: s.own.Root},
			Certificates: map[string]string{access.KubernetesOperator: sign(request.PublicKey)},
		})
	})
	server := httptest.NewUnstartedServer(mux)
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"h2", "http/1.1"}}
	server.StartTLS()
	s.t.Cleanup(server.Close)
	s.own.URL = server.URL
	s.file = filepath.Join(s.t.TempDir(), "shop.json")
	s.check(s.own.Save(s.file))
}

func (s *earlierSite) respond(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Method == http.MethodGet {
		if text, found := s.responses[r.URL.Path]; found {
			fmt.Fprint(w, text)
		} else {
			http.Error(w, "no", http.StatusForbidden)
		}
		return
	}
	var body json.RawMessage
	json.NewDecoder(r.Body).Decode(&body)
	for _, field := range s.refuses {
		if strings.Contains(string(body), field) {
			http.Error(w, `{"kind": "invalid", "detail": "unknown field"}`, http.StatusBadRequest)
			return
		}
	}
	s.changes = append(s.changes, r.URL.RequestURI())
	if text, found := s.responses[r.URL.Path]; found {
		fmt.Fprint(w, text)
		return
	}
	fmt.Fprint(w, `{"id": "1", "state": "running", "notes": ["of the site"]}`)
}

// run runs roost update with arguments, in which DEPOT is the other depot.
func (s *earlierSite) run(line string) (stdout, stderr string, err error) {
	return s.execute(Update(), strings.Fields(strings.ReplaceAll(line, "DEPOT", s.source))...)
}

func TestUpdateCannotSkipRelease(t *testing.T) {
	s := newEarlierSite(t, release03)
	s.refuses = append(s.refuses, `"signers"`, `"loader"`, `"declaration"`)
	refused := func(lines ...string) {
		for _, line := range lines {
			_, _, err := s.run(line)
			if !api.Conflict.In(err) || !strings.Contains(err.Error(), images.ErrSkippedRelease.Error()) {
				t.Errorf("%s: %v", line, err)
			}
		}
	}
	refused("start DEPOT", "start DEPOT --dry-run", "stage DEPOT")
	_, _, err := s.execute(Release(), "push", s.source, "--current")
	if err == nil || !strings.Contains(err.Error(), "for new machines") {
		t.Errorf("push: %v", err)
	}
	if blobs, _ := os.ReadDir(filepath.Join(s.depot, "blobs", "sha256")); len(blobs) > 0 {
		t.Errorf("the site has got %d blobs", len(blobs))
	}
	s.publish(s.depot, "5")
	refused("start edge:5", "start edge:5 --dry-run", "stage edge:5")
	if len(s.changes) > 0 {
		t.Errorf("the site has got the requests %v", s.changes)
	}
	for _, line := range []string{"stage DEPOT --release 4", "start DEPOT --release 4 -n", "start DEPOT --release 4"} {
		if _, notes, err := s.run(line); err != nil || strings.Contains(notes, "defaults") {
			t.Errorf("%s: %v\n%s", line, err, notes)
		}
	}
}

func TestPlanListsMigration(t *testing.T) {
	s := newEarlierSite(t, release04)
	for _, line := range []string{"start DEPOT --dry-run", "start DEPOT", "start edge:5 --dry-run"} {
		out, notes, err := s.run(line + " -o json")
		s.check(err)
		for _, want := range []string{
			"set firewall.mode=off", "set diskEncryption=off", "network.bonds.bond0.parameters.lacp-rate",
			"ceph.osdMemory", "set openstack.memoryOverhead=0MiB", "set kubernetes.protectHosts=false",
			"kubernetes.nodePortAddresses", "set kubernetes.strictIngress=false", "shared credentials", "of the site",
			"Ingress shop/admin: an annotation", "Ingress shop/web: no secret",
			"may answer 503: Ingress shop/valid: it shares a host with shop/web",
		} {
			if !strings.Contains(notes, want) || !strings.Contains(out, want) {
				t.Errorf("%s: %q is missing in the notes or the JSON:\n%s%s", line, want, notes, out)
			}
		}
		if strings.Contains(notes, "shop/again") || strings.Contains(notes, "shop/foreign") ||
			strings.Contains(notes, "host config set") || strings.Contains(notes, "if the cluster") {
			t.Errorf("%s:\n%s", line, notes)
		}
	}
}

func TestPlanOfOtherSites(t *testing.T) {
	const chosen = `"firewall": {"mode": "off"}, "diskEncryption": "off", "networkDefaults": "netplan"`
	settings := func(text string) map[string]string {
		return map[string]string{
			"/v1/site/config": "{" + chosen + "}", "/v1/hosts/c/config": "{" + text + "}", "/v1/alarms": "{}",
			"/v1/site/status": `{"placement": {"autoOSDMemory": true, "autoMemoryOverhead": true, "accounts": {}}}`,
		}
	}
	for name, test := range map[string]struct {
		responses map[string]string // an empty one is refused
		want      string            // in the notes; empty: there is only the site's own
	}{
		"created by 0.4": {settings(oldSettings), ""},
		"all are set": {settings(`"kubernetes": {"protectHosts": false, "strictIngress": false,
			"nodePortAddresses": "all"}`), ""},
		"unknown age": {
			settings(`"kubernetes": {"protectHosts": true}`),
			"if the cluster was created before Roost 0.4, kubernetes.strictIngress",
		},
		"failed watch": {
			map[string]string{"/api/v1/events": `{"type": "ERROR", "object": {"message": "gone"}}`}, "API: gone",
		},
		"stalled server": {
			map[string]string{"/v1/alarms": `{"items": [{"kind": "kubernetes-hosts-unprotected", "state": "standing"},
				{"kind": "kubernetes-not-ready", "state": "standing"}]}`},
			"CANNOT BE LISTED (their events may have expired",
		},
		"forbidden events": {map[string]string{"/api/v1/events": ""}, "CANNOT BE LISTED (cannot read from the Kub"},
		"missing events":   {map[string]string{"/api/v1/events": "{}"}, "CANNOT BE LISTED (the cluster has no event"},
	} {
		s := newEarlierSite(t, release04)
		for path, text := range test.responses {
			s.responses[path] = text
			if text == "" {
				delete(s.responses, path)
			}
		}
		_, notes, err := s.run("start DEPOT --dry-run")
		if err != nil || !strings.Contains(notes, test.want) || test.want == "" && notes != "note: of the site\n" {
			t.Errorf("%s: %v\n%s", name, err, notes)
		}
	}
}

func TestPlanOfOwnComponents(t *testing.T) {
	s := newEarlierSite(t, release04)
	s.responses["/v1/hosts"] = strings.TrimSuffix(s.responses["/v1/hosts"], "]}") + `, {"id": "w", "name": "worker-0",
		"phase": "in-service", "personality": "worker", "software": {"running": ` + release04 + `}}]}`
	s.responses["/v1/site/config"] = `{"openstack": {}}`
	s.responses["/v1/hosts/w/config"] = `{"openstack": {}, "kubernetes": {}}`
	_, notes, err := s.run("start DEPOT --dry-run")
	s.check(err)
	for text, want := range map[string]bool{
		"host config set controller-0 kubernetes.strictIngress=false": true,
		"host config set worker-0 kubernetes.protectHosts=false":      true,
		"host config set controller-0 ceph.osdMemory=SIZE":            true,
		"site config set openstack.memoryOverhead=0MiB":               true,
		"site config set firewall.mode=off":                           true,
		"site config set kubernetes":                                  false,
		"site config set ceph":                                        false,
		"host config set worker-0 ceph":                               false,
	} {
		if strings.Contains(notes, text) != want {
			t.Errorf("want %t for %q:\n%s", want, text, notes)
		}
	}
}

func TestPlanOfOwnFirewalls(t *testing.T) {
	const rules, enforce = `{"firewall": {"storage": ["hosts"]}}`, `{"firewall": {"mode": "enforce"}}`
	for _, test := range []struct{ site, host, want, unwanted string }{
		{enforce, `{}`, "the firewall of controller-0 audits", "site config set firewall"},
		{rules, `{}`, "run roost host config set controller-0 firewall.mode=off", "site config set firewall"},
		{`{}`, rules, "run roost host config set controller-0 firewall.mode=enforce", "controller-0 audits"},
		{`{}`, enforce, "run roost site config set firewall.mode=off", "host config set"},
		{`{}`, `{}`, "once the alarm firewall-audit", "host config set"},
		{enforce, enforce, "", "firewall"},
	} {
		s := newEarlierSite(t, release04)
		s.responses["/v1/site/config"] = test.site
		s.responses["/v1/hosts/c/config"] = test.host
		_, notes, err := s.run("start DEPOT --dry-run")
		if err != nil || !strings.Contains(notes, test.want) || strings.Contains(notes, test.unwanted) {
			t.Errorf("%+v: %v\n%s", test, err, notes)
		}
	}
}

// TestHostKeepsAudit sets the mode that the host has, which only the query can show.
func TestHostKeepsAudit(t *testing.T) {
	s := newEarlierSite(t, release04)
	s.responses["/v1/hosts/c/config"] = `{"firewall": {"mode": "audit"}}`
	s.responses["/v1/hosts/c/config/plan"] = `{"hosts": [{"name": "c"}], "removes": ["firewall.enforce"]}`
	_, _, err := s.execute(hostConfigSetCommand(), "c", "firewall.mode=audit", "--yes")
	s.check(err)
	const want = "/v1/hosts/c/config/plan?keepAudit=true " +
		"/v1/hosts/c/config?confirmRemoval=firewall.enforce&keepAudit=true"
	if got := strings.Join(s.changes, " "); got != want {
		t.Errorf("the site has got %s", got)
	}
}

func TestIngressSharesHost(t *testing.T) {
	for hosts, want := range map[[2]string]bool{ // of the valid Ingress and of the faulty one
		{"a.site", "a.site"}: true, {"a.site", "*.site"}: true, {"*.site", "a.site"}: true, {"", "a.site"}: true,
		{"a.site", "b.site"}: false, {"a.b.site", "*.site"}: false, {"a.site", ""}: false,
	} {
		var valid, faulty clusterIngress
		valid.Spec.Rules = []struct{ Host string }{{hosts[0]}}
		faulty.Spec.Rules = []struct{ Host string }{{hosts[1]}}
		if got := valid.sharesHostWith(faulty); got != want {
			t.Errorf("%q: got %t", hosts, got)
		}
	}
}

func TestIngressesThroughHub(t *testing.T) {
	s := newEarlierSite(t, release04)
	var targets sync.Map
	s.own.Call = func(ctx context.Context, target string) (net.Conn, error) {
		targets.Store(target, true)
		return (&net.Dialer{}).DialContext(ctx, "tcp", strings.TrimPrefix(s.own.URL, "https://"))
	}
	site, err := s.own.Client()
	s.check(err)
	defer site.Close()
	list, err := refusedIngresses(t.Context(), s.own, site)
	if _, called := targets.Load("kubernetes"); err != nil || len(list.refused) != 2 || !called {
		t.Errorf("got %q, %v; through the hub: %t", list, err, called)
	}
}

func TestCampaignMayMigrate(t *testing.T) {
	levels := map[images.Version]images.Level{
		"4": images.PreviousLevel, "5": images.CurrentLevel, "6": images.CurrentLevel, "at an old hub": 0,
	}
	var releases []api.HubRelease
	for version, level := range levels {
		r := api.HubRelease{Level: level}
		r.Version = version
		releases = append(releases, r)
	}
	for update, want := range map[[2]images.Version]bool{
		{"4", "5"}: true, {"unknown", "5"}: true, {"5", "6"}: false, {"unknown", "4"}: false, {"4", "missing"}: false,
		{"4", "at an old hub"}: true, {"at an old hub", "6"}: true,
	} {
		running := []api.ReleaseCount{{ReleaseRef: api.ReleaseRef{Version: update[0]}}}
		if got := mayMigrate(update[1], releases, running); got != want {
			t.Errorf("from %s to %s: %t", update[0], update[1], got)
		}
	}
}
