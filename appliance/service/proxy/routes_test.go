package proxy

import (
	"fmt"
	"slices"
	"testing"

	"roost/appliance/spec"
	"roost/images"
)

// TestRoutes forwards the ports of what the site wants, where it does not answer by itself.
func TestRoutes(t *testing.T) {
	port := func(number int, unit string) images.Port {
		return images.Port{Number: number, Protocol: "tcp", Unit: unit}
	}
	image := []images.Component{
		{Ports: []images.Port{port(6443, "kube-apiserver.service"), port(10250, "kubelet.service")}},
		{Ports: []images.Port{port(443, "ingress.service")}},
		{Ports: []images.Port{port(5000, "openstack-front.service")}},
		{Ports: []images.Port{port(3300, "ceph-mon@.service"), port(7480, "ceph-radosgw@.service"),
			port(9283, "ceph-mgr@.service")}},
	}
	both := []string{"10.77.0.100/24", "fd00:77::100/64"}
	kubernetes, ceph := &spec.Kubernetes{}, &spec.Ceph{}
	for _, test := range []struct {
		name      string
		here      bool
		addresses []string
		wants     spec.Components
		want      []string
	}{
		{"nothing wanted", false, both, spec.Components{}, nil},
		{"no address", false, nil, spec.Components{Kubernetes: kubernetes, Ceph: ceph}, nil},
		{"elsewhere", false, both[:1], spec.Components{Kubernetes: kubernetes, Ceph: ceph},
			[]string{"10.77.0.100:6443", "10.77.0.100:443", "10.77.0.100:9283"}},
		{"objects", false, both[:1], spec.Components{Ceph: &spec.Ceph{Objects: true}},
			[]string{"10.77.0.100:9283", "10.77.0.100:7480"}},
		{"OpenStack", false, both[1:], spec.Components{OpenStack: &spec.OpenStack{}},
			[]string{"[fd00:77::100]:5000"}},
		{"here", true, both, spec.Components{Kubernetes: kubernetes, OpenStack: &spec.OpenStack{}, Ceph: ceph},
			[]string{"10.77.0.100:9283", "[fd00:77::100]:443", "[fd00:77::100]:9283"}},
	} {
		h := Backend{Config: &spec.Config{
			Shared: spec.Shared{Components: test.wants},
		}, Address: "10.77.0.2", Local: test.here}
		var got []string
		for _, r := range h.Routes(test.addresses, image) {
			got = append(got, r.From.String())
			if want := fmt.Sprintf("10.77.0.2:%d", r.From.Port()); r.To != want {
				t.Errorf("%s: %s leads to %s, want %s", test.name, r.From, r.To, want)
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
