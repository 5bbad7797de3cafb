package proxy

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

// TestRoutes forwards the ports of the configured components, unless a local program serves them.
func TestRoutes(t *testing.T) {
	port := func(number int, unit string) images.Port {
		return images.Port{Number: number, Protocol: "tcp", Unit: unit}
	}
	image := []images.Component{
		{Ports: []images.Port{port(6443, "kube-apiserver.service"), port(10250, "kubelet.service")}},
		{Ports: []images.Port{port(443, "ingress.service")}},
		{Name: api.PoolIngress, Ports: []images.Port{port(10443, "ingress.service")}},
		{Ports: []images.Port{port(5000, "openstack-front.service")}},
		{Ports: []images.Port{port(3300, "ceph-mon@.service"), port(7480, "ceph-radosgw@.service"),
			port(9283, "ceph-mgr@.service")}},
	}
	both := []string{"10.77.0.100/24", "fd00:77::100/64"}
	all := spec.Components{
		Kubernetes: &spec.Kubernetes{}, Ceph: &spec.Ceph{Objects: true}, OpenStack: &spec.OpenStack{},
	}
	for _, test := range []struct {
		name      string
		hosts     string // this controller is b; x has no configuration
		addresses []string
		wants     spec.Components
		want      string
	}{
		{"nothing configured", "a", both, spec.Components{}, ""},
		{"no address", "a", nil, all, ""},
		{"no S3", "a", both[:1], spec.Components{Ceph: &spec.Ceph{}}, "10.77.0.100:9283 [a:9283]\n"},
		{"elsewhere", "axc", both[:1], all, `10.77.0.100:6443 [a:6443 c:6443]
10.77.0.100:443 [a:443 c:443]
10.77.0.100:9283 [a:9283 c:9283]
10.77.0.100:7480 [a:7480 c:7480]
10.77.0.100:5000 [a:5000]
`},
		{"only here", "b", both, all, `10.77.0.100:9283 [b:9283]
10.77.0.100:7480 [b:7480]
[fd00:77::100]:443 [b:443]
[fd00:77::100]:9283 [b:9283]
[fd00:77::100]:7480 [b:7480]
`},
		{"everywhere", "abc", both[:1], all, `10.77.0.100:443 [b:443 a:443 c:443] standby
10.77.0.100:9283 [b:9283 a:9283 c:9283]
10.77.0.100:7480 [b:7480 a:7480 c:7480]
10.77.0.100:5000 [a:5000]
`},
	} {
		var hosts api.Instances
		for _, id := range strings.Split(test.hosts, "") {
			hosts = append(hosts, api.Instance{Host: id, Address: id, State: api.Joined})
		}
		site := Site{
			Host: "b", Addresses: test.addresses, Image: image,
			Placement: &api.Placement{Servers: hosts, Managers: hosts, OpenStack: hosts[:1]},
			Config: func(host string) *spec.Config {
				if host == "x" {
					return nil
				}
				return &spec.Config{Shared: spec.Shared{Components: test.wants}}
			},
		}
		got := ""
		for _, r := range site.Routes() {
			got += fmt.Sprint(r.From, " ", r.To, map[bool]string{true: " standby"}[r.Standby], "\n")
		}
		if got != test.want {
			t.Errorf("%s: got\n%swant\n%s", test.name, got, test.want)
		}
	}
}
