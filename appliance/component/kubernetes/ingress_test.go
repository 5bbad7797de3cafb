package kubernetes

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"math/big"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/spec"
	"roost/images"
)

// parse decodes a JSON array of objects.
func parse[T any](t *testing.T, text string) (items []T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &items); err != nil {
		t.Fatal(err)
	}
	return items
}

// sampleServices is a JSON array of Services with all kinds of ports that an Ingress may refer to.
const sampleServices = `[
	{"metadata":{"namespace":"a","name":"web"},"spec":{"clusterIP":"10.96.0.5","ports":[
		{"name":"http","port":80},{"name":"grpc","port":90,"appProtocol":"kubernetes.io/h2c"}]}},
	{"metadata":{"namespace":"a","name":"shop"},"spec":{"clusterIP":"10.96.0.6","ports":[
		{"port":8443,"appProtocol":"https"}]}},
	{"metadata":{"namespace":"a","name":"headless"},"spec":{"clusterIP":"None","ports":[{"port":80}]}},
	{"metadata":{"namespace":"b","name":"web"},"spec":{"clusterIP":"10.96.0.7","ports":[{"port":80}]}}]`

// pathRule returns one path of an Ingress rule, which leads to a port of a service.
func pathRule(path, kind, name, port string) string {
	return `{"path":"` + path + `","pathType":"` + kind +
		`","backend":{"service":{"name":"` + name + `","port":{` + port + `}}}}`
}

// hostRule returns an Ingress rule with the results of [pathRule].
func hostRule(host string, paths ...string) string {
	return `{"host":"` + host + `","http":{"paths":[` + strings.Join(paths, ",") + `]}}`
}

// selfSigned returns a certificate and its key, in PEM.
func selfSigned(t *testing.T) (cert, key []byte) {
	t.Helper()
	signer, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	self, err := certificate.SelfSign(signer, "web", "site", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	key, err = certificate.EncodeKey(signer)
	if err != nil {
		t.Fatal(err)
	}
	return []byte(certificate.Encode(self)), key
}

// TestRoutes holds the configuration that ingresses give, in the order in which requests are judged.
func TestRoutes(t *testing.T) {
	cert, key := selfSigned(t)
	secret, err := json.Marshal([]any{object{
		"metadata": object{"namespace": "a", "name": "tls"}, "data": object{"tls.crt": cert, "tls.key": key},
	}})
	if err != nil {
		t.Fatal(err)
	}
	asked := `[{"metadata":{"namespace":"a","name":"one"},` +
		`"spec":{"tls":[{"hosts":["a.site","*.b.site"],"secretName":"tls"}],"rules":[` +
		strings.Join([]string{
			hostRule("", pathRule("/", "Prefix", "web", `"number":80`)),
			hostRule("*.b.site", pathRule("/", "Prefix", "web", `"name":"grpc"`)),
			hostRule("a.site",
				pathRule("/", "Prefix", "web", `"name":"http"`),
				pathRule("/shop/", "Prefix", "shop", `"number":8443`),
				pathRule("/shop", "Exact", "web", `"number":80`)),
		}, ",") + `]}},{"metadata":{"namespace":"b","name":"late","creationTimestamp":"2026-01-01T00:00:00Z"},"spec":{"rules":[` +
		hostRule("a.site", pathRule("/", "Prefix", "web", `"number":80`)) + `]}}]`
	dir := t.TempDir()
	got := routes(parse[ingress](t, asked), parse[backendService](t, sampleServices), parse[keyPair](t, string(secret)),
		frontend{dir: strings.TrimPrefix(dir, "/"), strict: true})
	if len(got.refused) > 0 || len(got.certs) != 1 {
		t.Errorf("refused %v, %d certificates", got.refused, len(got.certs))
	}
	text := strings.ReplaceAll(got.config+"-- certificates --\n"+got.list, dir, "/DIR")
	golden := filepath.Join("testdata", "routes.golden")
	if *update {
		if err := os.WriteFile(golden, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(golden); err != nil || string(want) != text {
		t.Errorf("the configuration changed (%v); got\n%s", err, text)
	}
	program, err := exec.LookPath("haproxy")
	if err != nil {
		return // it judges the text where it is installed
	}
	plain := strings.Replace(got.config, "\tuser haproxy\n\tgroup haproxy\n", "", 1) // who may not be there
	for name, content := range map[string]string{"haproxy.cfg": plain, "certificates": got.list,
		"a_tls.pem": got.certs["a_tls.pem"]} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if said, err := exec.Command(program, "-c", "-f", filepath.Join(dir, "haproxy.cfg")).CombinedOutput(); err != nil {
		t.Errorf("HAProxy refuses it: %s", said)
	}
}

// TestRefusedRoutes leaves out what cannot be had, and what would write into the configuration.
func TestRefusedRoutes(t *testing.T) {
	for spec, want := range map[string]string{
		`{"rules":[` + hostRule("a.site", pathRule("/'\\nbackend x", "Prefix", "web", `"number":80`)) +
			`]}`: "not allowed in URLs",
		`{"rules":[` + hostRule("a.site }\\nx", pathRule("/", "Prefix", "web", `"number":80`)) +
			`]}`: "is not a host name",
		`{"rules":[` + hostRule("a.site", pathRule("/", "Prefix", "gone", `"number":80`)) +
			`]}`: "service gone does not exist",
		`{"rules":[` + hostRule("a.site", pathRule("/", "Prefix", "web", `"number":81`)) +
			`]}`: "service web has no port 81",
		`{"rules":[` + hostRule("a.site", pathRule("/", "Prefix", "headless", `"number":80`)) +
			`]}`: "has no cluster IP",
		`{"tls":[{"hosts":["a.site"],"secretName":"gone"}]}`: "secret gone of type",
	} {
		i := parse[ingress](t, `[{"metadata":{"namespace":"a","name":"one"},"spec":`+spec+`}]`)
		got := routes(i, parse[backendService](t, sampleServices), nil, frontend{})
		if !strings.Contains(got.refused["a/one"], want) || strings.Contains(got.config, "use_backend") ||
			got.list != "" {
			t.Errorf("%s: refused for %q, want %q\n%s", spec, got.refused["a/one"], want, got.config)
		}
	}
}

// TestWeakCertificate refuses what would keep HAProxy from starting.
func TestWeakCertificate(t *testing.T) {
	for bits, want := range map[int]string{1024: "has 1024 bits", 2048: ""} {
		key, err := rsa.GenerateKey(rand.Reader, bits)
		if err != nil {
			t.Fatal(err)
		}
		template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "a.site"}}
		der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		err = checkStrength(tls.Certificate{Certificate: [][]byte{der}})
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%d bits: %v", bits, err)
		}
	}
}

// FuzzRoutes takes what people may write into an ingress: no word of it begins a line of the configuration.
func FuzzRoutes(f *testing.F) {
	f.Add("a.site", "/x", "Prefix", "web")
	f.Add("*.site", "/x'\n\tbackend y", "Exact", "web\nbackend z")
	services := []backendService{}
	if err := json.Unmarshal([]byte(sampleServices), &services); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, host, where, kind, name string) {
		text, err := json.Marshal([]any{object{
			"metadata": object{"namespace": "a", "name": "one"},
			"spec": object{"rules": []any{object{"host": host, "http": object{"paths": []any{object{
				"path": where, "pathType": kind,
				"backend": object{"service": object{"name": name, "port": object{"number": 80}}},
			}}}}}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		got := routes(parse[ingress](t, string(text)), services, nil, frontend{strict: true})
		plain := routes(parse[ingress](t, `[{"metadata":{"namespace":"a","name":"one"},"spec":{"rules":[`+
			hostRule("a.site", pathRule("/", "Prefix", "web", `"number":80`))+`]}}]`), services, nil, frontend{})
		variable := strings.Replace(got.config, ambiguousPathACL(), "", 1)
		if more := strings.Count(variable, "\n") - strings.Count(plain.config, "\n"); more > 0 {
			t.Errorf("%d lines more:\n%s", more, got.config)
		}
	})
}

// TestIngress serves ingresses of its class on a controller whose release has HAProxy.
func TestIngress(t *testing.T) {
	h, m, c := newHostOf(t)
	follow(t, h)
	h.Image = append(h.Image, images.Component{Name: ingressPart})
	const at = "/apis/networking.k8s.io/v1/namespaces/a/ingresses/"
	one := `{"metadata":{"namespace":"a","name":"one"},"spec":{"ingressClassName":"roost","rules":[` +
		hostRule("a.site", pathRule("/", "Prefix", "web", `"number":80`)) + `]}}`
	other := strings.ReplaceAll(strings.ReplaceAll(one, `"one"`, `"other"`), `"roost"`, `"nginx"`)
	c.put("/apis/networking.k8s.io/v1/ingresses", `{"items":[`+one+`,`+other+`]}`)
	c.put("/api/v1/services", `{"items":`+sampleServices+`}`)
	c.put("/api/v1/secrets", `{"items":[]}`)
	if err := ensure(t, h, wanted()); err != nil || m.started[ingressUnit].IsZero() {
		t.Fatalf("HAProxy runs since %v, %v", m.started[ingressUnit], err)
	}
	text, err := os.ReadFile(filepath.Join(m.root, ingressConf))
	if err != nil || !strings.Contains(string(text), "use_backend a:web:80 if { var(txn.host) -m str a.site }\n") {
		t.Errorf("%v: %s", err, text)
	}
	if got := c.get(at + "one/status"); !strings.Contains(got, `"ip":"10.77.0.2"`) {
		t.Errorf("the ingress says of its address: %q", got)
	}
	if got := c.get(at + "other/status"); got != "" {
		t.Errorf("an ingress of another class was answered: %s", got)
	}
	m.acts = nil
	c.put("/apis/networking.k8s.io/v1/ingresses", `{"items":[]}`)
	if err := ensure(t, h, wanted()); err != nil || strings.Join(m.acts, " ") != "reload "+ingressUnit {
		t.Errorf("without ingresses did %q, %v", m.acts, err)
	}
	if err := ensure(t, h, &spec.Config{}); err != nil || len(m.started) > 0 {
		t.Errorf("left %v, %v", m.started, err)
	}
}
