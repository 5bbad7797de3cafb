package kubernetes

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/component/kubernetes/ingress"
	"roost/appliance/component/kubernetes/kube/kubetest"
	"roost/appliance/spec"
	"roost/images"
)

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
			"spec":{"rules":[`+kubetest.HostRule("a.site", kubetest.PathRule("/", "Prefix", "web", `"number":80`))+`]}}]}`)
		c.put("/api/v1/services", `{"items":`+kubetest.SampleServices+`}`)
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

// TestIngress serves ingresses of its class on a controller whose release has HAProxy.
func TestIngress(t *testing.T) {
	h, m, c := newHostOf(t)
	follow(t, h)
	h.Image = append(h.Image, images.Component{Name: ingressPart})
	const at = "/apis/networking.k8s.io/v1/namespaces/a/ingresses/"
	one := `{"metadata":{"namespace":"a","name":"one"},"spec":{"ingressClassName":"roost","rules":[` +
		kubetest.HostRule("a.site", kubetest.PathRule("/", "Prefix", "web", `"number":80`)) + `]}}`
	other := strings.ReplaceAll(strings.ReplaceAll(one, `"one"`, `"other"`), `"roost"`, `"nginx"`)
	c.put("/apis/networking.k8s.io/v1/ingresses", `{"items":[`+one+`,`+other+`]}`)
	c.put("/api/v1/services", `{"items":`+kubetest.SampleServices+`}`)
	c.put("/api/v1/secrets", `{"items":[]}`)
	if err := ensure(t, h, wanted()); err != nil || m.started[ingress.Unit].IsZero() {
		t.Fatalf("HAProxy runs since %v, %v", m.started[ingress.Unit], err)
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
	if err := ensure(t, h, wanted()); err != nil || strings.Join(m.acts, " ") != "reload "+ingress.Unit {
		t.Errorf("without ingresses did %q, %v", m.acts, err)
	}
	if err := ensure(t, h, &spec.Config{}); err != nil || len(m.started) > 0 {
		t.Errorf("left %v, %v", m.started, err)
	}
}
