package loadbalancer

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/kubernetes/kube/kubetest"
	"roost/appliance/spec"
)

func TestAllocate(t *testing.T) {
	const local = `"externalTrafficPolicy":"Local",`
	asks := func(n int) string { return fmt.Sprintf(`"loadBalancerIP":"10.77.0.%d",`, n) }
	s := kubetest.PoolService
	now := time.Date(2026, 12, 20, 12, 0, 0, 0, time.UTC)
	const ingress = `"f:loadBalancer":{"f:ingress":{}}`
	written := func(address, manager, field string) []string {
		return []string{strings.Replace(s("a", address, ""), `"namespace"`, fmt.Sprintf(
			`"managedFields":[{"manager":%q,"fieldsV1":{"f:status":{%s}}}],"namespace"`, manager, field), 1)}
	}
	endpoints := map[string][]string{"a/here": {"one", "two"}, "a/there": {"two"}}
	for _, test := range []struct {
		what, pool string
		services   []string
		want       string
	}{
		{"the oldest come first", kubetest.Pool, []string{s("c", "", ""), s("b", "", ""), s("a", "", "")},
			"a .41 Assigned; b .42 Assigned; c PoolExhausted"},
		{"an address stays", kubetest.Pool, []string{s("a", "", asks(41)), s("b", "10.77.0.41+", "")},
			"a AddressInUse; b .41 Assigned"},
		{"a request precedes age", kubetest.Pool, []string{s("a", "", ""), s("b", "", asks(41))},
			"a .42 Assigned; b .41 Assigned"},
		{"a changed request", kubetest.Pool, []string{s("a", "10.77.0.41+", asks(42))}, "a .42 Assigned"},
		{"bad requests", kubetest.Pool, []string{s("a", "", asks(40)), s("b", "", asks(2))},
			"a AddressInUse; b AddressNotInPool"},
		{"assigned twice in a failover", kubetest.Pool, []string{s("a", "10.77.0.41+", ""), s("b", "10.77.0.41+", "")},
			"a .41 Assigned; b .42 Assigned"},
		{"another load balancer has one", kubetest.Pool, []string{s("a", "10.77.0.41", ""), s("b", "", "")},
			"b .42 Assigned"},
		{"a node has leased one", "10.77.0.3-10.77.0.4", []string{s("a", "10.77.0.3+", ""), s("b", "", asks(3))},
			"a .4 Assigned; b AddressInUse"},
		{"the pool has moved", kubetest.Pool, []string{s("a", "10.77.0.60+", "")}, "a .41 Assigned"},
		{"all nodes have moved", "", written("10.76.0.2", "roost", ingress), "a .100 .2 .3"},
		{"all nodes have moved, with a pool", kubetest.Pool, written("10.76.0.2", "roost", ingress), "a .100 .2 .3"},
		{"Roost has written no address", kubetest.Pool, written("", "roost", ingress), "a .41 Assigned"},
		{"another load balancer has written it", "", written("10.76.0.2", "metallb", ingress), ""},
		{"Roost has only written a condition", "", written("10.76.0.2", "roost", `"f:conditions":{}`), ""},
		{"the pool is gone", "", []string{s("a", "10.77.0.41+", "")}, "a .100 .2 .3"},
		{"the pool is new", kubetest.Pool, []string{s("a", "10.77.0.2", ""), s("b", "10.77.0.2", asks(42))},
			"a .100 .2 .3; b .42 Assigned"},
		{"the pool is new, and no pod is ready", kubetest.Pool, []string{s("a", "10.77.0.3", local)}, "a .3"},
		{"local traffic", kubetest.Pool, []string{s("here", "", local), s("there", "", local)},
			"here .41 Assigned; there .42 NoLocalPod"},
		{"local traffic at the site's address", "", []string{s("here", "", local)}, "here .100 .2 .3"},
		{"local traffic elsewhere", "", []string{s("there", "", local)}, "there .3"},
	} {
		addresses := balancerAddresses{
			nodes: []balancerNode{{"one", "10.77.0.2", true}, {"two", "10.77.0.3", true}}, site: "10.77.0.100",
			pool: (&spec.Kubernetes{LoadBalancerPool: test.pool}).Pool(), ingress: "10.77.0.40", holder: "one",
		}
		var got []string
		list := kubetest.Parse[Service](t, "["+strings.Join(test.services, ",")+"]")
		for _, v := range balance(list, addresses, nil, endpoints, now) {
			line := strings.Join(slices.Concat([]string{v.service.Metadata.Name}, v.addresses), " ")
			got = append(got, strings.TrimSpace(strings.ReplaceAll(line, "10.77.0", "")+" "+v.condition.Reason))
		}
		slices.Sort(got)
		if strings.Join(got, "; ") != test.want {
			t.Errorf("%s: got %s", test.what, strings.Join(got, "; "))
		}
	}
}
