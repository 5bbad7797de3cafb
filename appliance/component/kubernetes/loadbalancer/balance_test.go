package loadbalancer

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/kubernetes/kube/kubetest"
	"roost/images"
)

// TestBalance shares the nodes' ports out among services.
func TestBalance(t *testing.T) {
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	nodes := []balancerNode{{"one", "10.77.0.2", true}, {"two", "10.77.0.3", true}, {"three", "10.77.0.4", false}}
	host := []images.Port{
		{Number: 6443, Protocol: "tcp", Unit: "kube-apiserver.service"},
		{Number: 8000, Last: 8010, Protocol: "tcp", Unit: "x.service"},
		{Number: 9000, Protocol: "tcp", Local: true},
	}
	endpoints := map[string][]string{"default/local": {"two", "three"}}
	const all = "10.77.0.2 10.77.0.3"
	service := func(name string, minutes int, more string) string {
		return fmt.Sprintf(
			`{"metadata":{"namespace":"default","name":%q,"creationTimestamp":%q},%s}`,
			name, now.Add(-time.Duration(minutes)*time.Minute).Format(time.RFC3339), more,
		)
	}
	port := func(number int, protocol string) string {
		return fmt.Sprintf(`"spec":{"type":"LoadBalancer","ports":[{"port":%d,"protocol":%q}]}`, number, protocol)
	}
	has := func(address string) string {
		return `,"status":{"loadBalancer":{"ingress":[{"ip":"` + address + `"}]}}`
	}
	for _, test := range []struct {
		what     string
		services []string
		want     string
	}{
		{"one", []string{service("web", 1, port(80, "TCP"))}, "web: " + all},
		{"another type", []string{service("web", 1, `"spec":{"type":"NodePort","ports":[{"port":80}]}`)}, ""},
		{"for a class", []string{service("a", 1, `"spec":{"type":"LoadBalancer","loadBalancerClass":"x.y/z"}`)}, ""},
		{"with an address of another program", []string{service("web", 1, port(80, "TCP")+has("10.77.0.99"))}, ""},
		{"made just now", []string{service("web", 0, port(80, "TCP"))}, ""},
		{
			"the oldest has the port, other protocols have their own",
			[]string{
				service("b", 1, port(53, "TCP")),
				service("a", 2, port(53, "TCP")),
				service("c", 1, port(53, "UDP")),
			},
			"a: " + all + "; b: port 53/tcp of the nodes is taken by service default/a; c: " + all,
		},
		{
			"who has the port keeps it",
			[]string{service("b", 1, port(80, "TCP")+has("10.77.0.2")), service("a", 2, port(80, "TCP"))},
			"b: " + all + "; a: port 80/tcp of the nodes is taken by service default/b",
		},
		{
			"the API server's port",
			[]string{service("a", 1, port(6443, "TCP"))},
			"a: port 6443/tcp is in use by the host (kube-apiserver.service)",
		},
		{
			"within a range", []string{service("a", 1, port(8010, "TCP"))},
			"a: port 8010/tcp is in use by the host (x.service)",
		},
		{"a port of the loopback interface", []string{service("a", 1, port(9000, "TCP"))}, "a: " + all},
		{
			"traffic stays on its node",
			[]string{
				service("local", 1,
					`"spec":{"type":"LoadBalancer","externalTrafficPolicy":"Local","ports":[{"port":80}]}`),
			},
			"local: 10.77.0.3",
		},
	} {
		var list []Service
		if err := json.Unmarshal([]byte("["+strings.Join(test.services, ",")+"]"), &list); err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, v := range balance(list, balancerAddresses{nodes: nodes}, host, endpoints, now) {
			got = append(got, v.service.Metadata.Name+": "+strings.Join(v.addresses, " ")+v.condition.Message)
		}
		if strings.Join(got, "; ") != test.want {
			t.Errorf("%s: got %s", test.what, strings.Join(got, "; "))
		}
	}
}

// TestServiceAtSiteAddress lists the site's address first, and keeps a service whose node was deleted.
func TestServiceAtSiteAddress(t *testing.T) {
	addresses := balancerAddresses{nodes: []balancerNode{{"one", "10.77.0.2", true}}, site: "10.77.0.100"}
	for policy, want := range map[string]string{"Cluster": "[10.77.0.100 10.77.0.2]", "Local": "[10.77.0.2]"} {
		services := kubetest.Parse[Service](t, `[{"spec":{"type":"LoadBalancer","externalTrafficPolicy":"`+policy+`"},
			"status":{"loadBalancer":{"ingress":[{"ip":"10.77.0.2"},{"ip":"10.77.0.9"}]}}}]`)
		got := balance(services, addresses, nil, map[string][]string{"/": {"one"}}, time.Now())
		if len(got) != 1 || fmt.Sprint(got[0].addresses) != want {
			t.Errorf("%s: got %+v", policy, got)
		}
	}
}
