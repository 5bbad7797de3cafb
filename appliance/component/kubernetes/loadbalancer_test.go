package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"roost/images"
)

// TestBalanceServices writes what the cluster is to know, once.
func TestBalanceServices(t *testing.T) {
	h, _, c := newHostOf(t)
	h.Image[0].Ports = []images.Port{{Number: 6443, Protocol: "tcp", Unit: "kube-apiserver.service"}}
	follow(t, h)
	c.put("/api/v1/nodes", `{"items":[{"metadata":{"name":"one"},"status":{
		"conditions":[{"type":"Ready","status":"True"}],"addresses":[{"type":"InternalIP","address":"10.77.0.2"}]}}]}`)
	service := func(name string, port int, status string) string {
		return fmt.Sprintf(
			`{"metadata":{"namespace":"default","name":%q,"creationTimestamp":"2026-01-01T00:00:00Z"},
			"spec":{"type":"LoadBalancer","ports":[{"port":%d,"protocol":"TCP"}]},"status":{%s}}`, name, port, status)
	}
	c.put("/api/v1/services", `{"items":[`+service("web", 80, "")+","+service("api", 6443, "")+","+
		service("old", 81, `"loadBalancer":{"ingress":[{"ip":"10.77.0.2"}]}`)+`]}`)
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	const path = "/api/v1/namespaces/default/"
	for name, want := range map[string]string{
		"services/web/status":      `"ingress":[{"ip":"10.77.0.2","ipMode":"VIP"}]`,
		"services/api/status":      `"type":"LoadBalancerPortsError"`,
		"services/old/status":      "",
		"events/api.load-balancer": "port 6443/tcp is in use by the host",
		"events/web.load-balancer": "",
	} {
		if got := c.get(path + name); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %s", name, got)
		}
	}
}
