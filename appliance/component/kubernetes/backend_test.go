package kubernetes

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"roost/appliance/component/kubernetes/kube"
)

// serviceAPI has the service shop/web and its pods. It permits forwarding only in that namespace.
func serviceAPI(t *testing.T, spec string, pods ...string) *kube.Client {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.RequestURI() {
		case "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews":
			review, _ := io.ReadAll(r.Body)
			const want = `{"namespace":"shop","resource":"pods","subresource":"portforward","verb":"create"}`
			fmt.Fprintf(w, `{"status":{"allowed":%t}}`, strings.Contains(string(review), want))
		case "/api/v1/namespaces/shop/services/web":
			fmt.Fprintf(w, `{"spec":{%s}}`, spec)
		case "/api/v1/namespaces/shop/pods?labelSelector=app%3Dweb":
			fmt.Fprintf(w, `{"items":[%s]}`, strings.Join(pods, ","))
		default:
			http.NotFound(w, r)
		}
	}))
	t.Cleanup(server.Close)
	return kube.NewClient(server.URL, server.Client().Transport)
}

func TestFindBackend(t *testing.T) {
	pod := func(name, address, ready string, hostNetwork bool) string {
		return fmt.Sprintf(`{"metadata":{"name":%q},"status":{"podIP":%q,"conditions":[{"type":"Ready","status":%q}]},
			"spec":{"hostNetwork":%t,"containers":[{"ports":[{"name":"tls","containerPort":8443,"protocol":"TCP"}]}]}}`,
			name, address, ready, hostNetwork)
	}
	const (
		ports = `"ports":[{"protocol":"TCP","port":80,"targetPort":8080},{"protocol":"UDP","port":53,"targetPort":53},
			{"protocol":"TCP","port":443,"targetPort":"tls"},{"protocol":"TCP","port":90,"targetPort":"other"}]`
		plain = `"selector":{"app":"web"},` + ports
	)
	good := []string{pod("a", "10.244.0.5", "False", false), pod("b", "10.244.1.6", "True", false)}
	for _, test := range []struct {
		service string
		port    uint16
		spec    string
		pods    []string
		want    string
	}{
		{"shop/web", 80, plain, good, "{b 10.244.1.6:8080}"},
		{"shop/web", 443, plain, good, "{b 10.244.1.6:8443}"},
		{"shop/web", 80, `"clusterIP":"None",` + plain, good, "{b 10.244.1.6:8080}"},
		{"shop/web", 80, `"externalIPs":["10.77.0.2"],` + plain, good, "{b 10.244.1.6:8080}"},
		{"shop/web", 80, `"clusterIP":"None",` + ports, good, "selects no pods"},
		{"shop/web", 80, `"clusterIP":"10.96.0.1",` + ports, good, "selects no pods"},
		{"shop/web", 80, `"type":"ExternalName","externalName":"localhost",` + plain, good, "selects no pods"},
		{"shop/web", 53, plain, good, "no such TCP port; use 80 or 443 or 90"},
		{"shop/web", 90, plain, good, "do not have its target port"},
		{"shop/web", 80, plain, good[:1], "none of the service's pods is ready"},
		{"shop/web", 80, plain, []string{pod("a", "10.244.0.1", "True", true)}, "never leads to a host"},
		{"shop/web", 80, plain, []string{pod("a", "10.77.0.2", "True", false)}, "not in the pod network"},
		{"shop/wbe", 80, plain, good, "there is no such service"},
		{"kube-system/web", 80, plain, good, "does not let you forward ports in the namespace kube-system"},
	} {
		q := BackendQuery{Port: test.port, Pods: netip.MustParsePrefix("10.244.0.0/16")}
		q.Namespace, q.Name, _ = strings.Cut(test.service, "/")
		got := fmt.Sprint(findBackend(t.Context(), serviceAPI(t, test.spec, test.pods...), q))
		if !strings.Contains(got, test.want) {
			t.Errorf("%s:%d with %s: got %s, want %s", test.service, test.port, test.spec, got, test.want)
		}
	}
}
