package kubernetes

import (
	"os"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/ingress"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
	"roost/images"
)

// TestDisable removes Roost's objects, addresses and units, and leaves those of the replacements.
func TestDisable(t *testing.T) {
	const (
		ours    = `{"metadata":{"managedFields":[{"manager":"roost"}]}}`
		metrics = "/apis/apiregistration.k8s.io/v1/apiservices/v1beta1.metrics.k8s.io"
		class   = "/apis/networking.k8s.io/v1/ingressclasses/roost"
	)
	h, m, c := newHostOf(t)
	follow(t, h)
	h.Image = append(h.Image, images.Component{Name: ingressPart})
	c.put("/apis/networking.k8s.io/v1/ingresses", `{"items":[]}`)
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	if got := c.get("/api/v1/namespaces/kube-system/configmaps/kubelet-ca"); !strings.Contains(got,
		strings.ReplaceAll(string(c.secrets[nodeCA+".crt"]), "\n", `\n`)) {
		t.Errorf("the kubelets' CA is published as %s", got)
	}
	c.put(metrics, ours)
	c.put(class, ours)
	c.put(dnsDeployment, `{"metadata":{"managedFields":[{"manager":"helm"}]},"spec":{"replicas":2}}`)
	c.put("/api/v1/services", `{"items":[
		{"metadata":{"namespace":"a","name":"ours","managedFields":[{"manager":"roost","subresource":"status"}]}},
		{"metadata":{"namespace":"a","name":"other","managedFields":[{"manager":"metallb","subresource":"status"}]}}]}`)
	c.takeChanges("")
	off := configured(spec.Kubernetes{
		Disable: []string{"dns", "ingress", "loadBalancer", "metrics", "networkPolicy"},
	})
	if err := ensure(t, h, off); err != nil {
		t.Fatal(err)
	}
	changes := slices.DeleteFunc(c.takeChanges(""), func(s string) bool {
		return strings.Contains(s, kube.NodePath("one"))
	})
	if want := []string{"DELETE " + class + " ", "DELETE " + metrics + " "}; !slices.Equal(changes, want) ||
		!strings.Contains(c.get(dnsDeployment), "helm") {
		t.Errorf("changed %q; DNS is %s", changes, c.get(dnsDeployment))
	}
	status := func(name string) string { return c.get("/api/v1/namespaces/a/services/" + name + "/status") }
	if status("ours") == "" || strings.Contains(status("ours"), "status") || status("other") != "" {
		t.Errorf("applied %q and %q", status("ours"), status("other"))
	}
	report := api.ServiceStatus{}
	h.Report(off, &report)
	if _, err := os.Stat(m.root + "/" + ingressDir); err == nil || !m.started[ingress.Unit].IsZero() ||
		report.Kubernetes.Ingress {
		t.Errorf("the ingress remains: %v, %+v", m.started, report.Kubernetes)
	}
	if !h.Enforcer.Target().Open {
		t.Error("network policies are still enforced")
	}
}
