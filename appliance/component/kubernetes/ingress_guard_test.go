package kubernetes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/images"
)

func TestAccessAnnotations(t *testing.T) {
	for annotation, refused := range map[string]bool{
		"nginx.ingress.kubernetes.io/auth-url=https://login.example":            true,
		"nginx.ingress.kubernetes.io/auth-tls-verify-client=on":                 true,
		"nginx.ingress.kubernetes.io/whitelist-source-range=10.0.0.0/8":         true,
		"nginx.ingress.kubernetes.io/denylist-source-range=0.0.0.0/0":           true,
		"nginx.ingress.kubernetes.io/configuration-snippet=deny all;":           true,
		"ingress.kubernetes.io/auth-type=basic":                                 true,
		"nginx.org/basic-auth-secret=users":                                     true,
		"haproxy.org/allow-list=10.0.0.0/8":                                     true,
		"haproxy-ingress.github.io/oauth=oauth2_proxy":                          true,
		"traefik.ingress.kubernetes.io/router.middlewares=a-auth@kubernetescrd": true,
		"konghq.com/plugins=key-auth":                                           true,
		"alb.ingress.kubernetes.io/inbound-cidrs=10.0.0.0/8":                    true,

		"nginx.ingress.kubernetes.io/whitelist-source-range=0.0.0.0/0,::/0": false, // cert-manager's solver
		"nginx.ingress.kubernetes.io/enable-global-auth=false":              false,
		"nginx.ingress.kubernetes.io/proxy-body-size=8m":                    false,
		"nginx.ingress.kubernetes.io/cors-allow-origin=https://a.site":      false,
		"traefik.ingress.kubernetes.io/router.tls=true":                     false,
		"kubernetes.io/ingress.class=roost":                                 false,
		"cert-manager.io/cluster-issuer=acme":                               false,
		"helm.sh/resource-policy=keep":                                      false,
	} {
		key, value, _ := strings.Cut(annotation, "=")
		if err := checkAnnotations(map[string]string{key: value}); (err != nil) != refused {
			t.Errorf("%s: %v", annotation, err)
		}
	}
}

const withPassword = `"annotations":{"nginx.ingress.kubernetes.io/auth-type":"basic"}`

// TestFailClosed puts each faulty Ingress beside an older one that serves the entire host.
func TestFailClosed(t *testing.T) {
	const host = "{ var(txn.host) -m str a.site } "
	admin := func(path, service string) string {
		return `"rules":[` + hostRule("a.site", pathRule(path, "Prefix", service, `"number":80`)) + `]`
	}
	for _, test := range []struct {
		metadata, spec string
		blocks         []string
	}{
		{withPassword, admin("/admin", "web"),
			[]string{host + "{ path -m str '/admin' } or", host + ambiguousPath}},
		{withPassword, admin("/admin/.*", "web"), []string{host + "{ path -m beg '/admin/' }"}},
		{`"labels":{}`, admin("/admin(/|$)", "web"), []string{host + "{ path -m beg '/admin' }"}},
		{`"labels":{}`, admin("/(a|b)", "web"), []string{host + "{ path -m beg '/' }"}},
		{`"labels":{}`, admin("/admin", "gone"), []string{host + "{ path -m str '/admin' } or"}},
		{`"labels":{}`, `"tls":[{"hosts":["a.site"],"secretName":"gone"}]`,
			[]string{host + "!{ ssl_fc } " + noChallenge}},
	} {
		list := parse[ingress](t, `[{"metadata":{"namespace":"a","name":"all"},"spec":{`+admin("/", "web")+`}},`+
			`{"metadata":{"namespace":"a","name":"one",`+test.metadata+`},"spec":{`+test.spec+`}}]`)
		services := parse[backendService](t, sampleServices)
		got := routes(list, services, nil, frontend{strict: true})
		first, _, served := strings.Cut(got.config, "use_backend a:web:80 if "+strings.TrimSpace(host)+"\n")
		for _, rule := range test.blocks {
			if !strings.Contains(first, "use_backend unavailable if "+rule) {
				t.Errorf("%s: no rule %s before the other Ingress:\n%s", test.spec, rule, got.config)
			}
		}
		if !served || strings.Contains(first, "use_backend a:") || got.refused["a/one"] == "" {
			t.Errorf("%s: refused %v:\n%s", test.spec, got.refused, got.config)
		}
		got = routes(list, services, nil, frontend{})
		if strings.Contains(got.config, "use_backend unavailable") || got.refused["a/one"] == "" {
			t.Errorf("%s, not strict: refused %v:\n%s", test.spec, got.refused, got.config)
		}
	}
	fallback := parse[ingress](t, `[{"metadata":{"namespace":"a","name":"one",`+withPassword+`},`+
		`"spec":{"defaultBackend":{"service":{"name":"web","port":{"number":80}}}}}]`)
	got := routes(fallback, parse[backendService](t, sampleServices), nil, frontend{strict: true})
	if !strings.Contains(got.config, "default_backend unavailable\n") {
		t.Errorf("the default backend is served:\n%s", got.config)
	}
}

// TestStrictIngress is the default of a new cluster. An old one keeps serving, with an alarm until it is configured.
func TestStrictIngress(t *testing.T) {
	for _, test := range []struct {
		old     bool
		setting *bool
		blocked bool
	}{
		{false, nil, true}, {true, nil, false}, {true, new(true), true}, {false, new(false), false},
	} {
		h, m, c := newHostOf(t)
		follow(t, h)
		if test.old {
			delete(c.secrets, protectionMarker)
		}
		h.Image = append(h.Image, images.Component{Name: ingressPart})
		c.put("/apis/networking.k8s.io/v1/ingresses", `{"items":[{"metadata":{"namespace":"a","name":"one","uid":"u1",
			"annotations":{"kubernetes.io/ingress.class":"roost","haproxy.org/allow-list":"10.0.0.0/8"}},
			"spec":{"rules":[`+hostRule("a.site", pathRule("/", "Prefix", "web", `"number":80`))+`]}}]}`)
		c.put("/api/v1/services", `{"items":`+sampleServices+`}`)
		c.put("/api/v1/secrets", `{"items":[]}`)
		config := wanted()
		config.Kubernetes.StrictIngress = test.setting
		if err := ensure(t, h, config); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(m.root, ingressConf))
		if err != nil || strings.Contains(string(text), "use_backend a:web:80") == test.blocked {
			t.Errorf("%+v: %v\n%s", test, err, text)
		}
		event := c.get("/api/v1/namespaces/a/events/one.ingress")
		if !strings.Contains(event, "annotation haproxy.org/allow-list") || !strings.Contains(event, `"uid":"u1"`) {
			t.Errorf("%+v: the event is %s", test, event)
		}
	}
}
