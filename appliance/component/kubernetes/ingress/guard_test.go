package ingress

import (
	"strings"
	"testing"

	"roost/appliance/component/kubernetes/kube/kubetest"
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
		return `"rules":[` + kubetest.HostRule("a.site", kubetest.PathRule(path, "Prefix", service, `"number":80`)) +
			`]`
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
		list := kubetest.Parse[ingress](t,
			`[{"metadata":{"namespace":"a","name":"all"},"spec":{`+admin("/", "web")+`}},`+
				`{"metadata":{"namespace":"a","name":"one",`+test.metadata+`},"spec":{`+test.spec+`}}]`)
		services := kubetest.Parse[backendService](t, kubetest.SampleServices)
		got := routes(list, services, nil, Frontend{Strict: true})
		first, _, served := strings.Cut(got.config, "use_backend a:web:80 if "+strings.TrimSpace(host)+"\n")
		for _, rule := range test.blocks {
			if !strings.Contains(first, "use_backend unavailable if "+rule) {
				t.Errorf("%s: no rule %s before the other Ingress:\n%s", test.spec, rule, got.config)
			}
		}
		if !served || strings.Contains(first, "use_backend a:") || got.refused["a/one"] == "" {
			t.Errorf("%s: refused %v:\n%s", test.spec, got.refused, got.config)
		}
		got = routes(list, services, nil, Frontend{})
		if strings.Contains(got.config, "use_backend unavailable") || got.refused["a/one"] == "" {
			t.Errorf("%s, not strict: refused %v:\n%s", test.spec, got.refused, got.config)
		}
	}
	fallback := kubetest.Parse[ingress](t, `[{"metadata":{"namespace":"a","name":"one",`+withPassword+`},`+
		`"spec":{"defaultBackend":{"service":{"name":"web","port":{"number":80}}}}}]`)
	got := routes(fallback, kubetest.Parse[backendService](t, kubetest.SampleServices), nil, Frontend{Strict: true})
	if !strings.Contains(got.config, "default_backend unavailable\n") {
		t.Errorf("the default backend is served:\n%s", got.config)
	}
}
