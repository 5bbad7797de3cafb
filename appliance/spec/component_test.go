package spec

import (
	"strings"
	"testing"
)

func TestKubernetesValidate(t *testing.T) {
	in := []Interface{{MAC: "52:54:00:00:00:01", Addresses: []string{"10.77.0.2/24"}}}
	for _, test := range []struct {
		spec Kubernetes
		want string // of the error; empty: none
	}{
		{Kubernetes{}, ""},
		{Kubernetes{Pods: "172.16.0.0/16", Services: "172.17.0.0/20", Domain: "edge.example"}, ""},
		{Kubernetes{Pods: "10.244.0.0/23"}, "/22 or larger"},
		{Kubernetes{Pods: "10.244.0.1/16"}, "pod network"},
		{Kubernetes{Pods: "2001:db8::/48"}, "pod network"},
		{Kubernetes{Pods: "x"}, "pod network"},
		{Kubernetes{Services: "10.0.0.0/8"}, "service network"},
		{Kubernetes{Services: "10.96.0.0/25"}, "service network"},
		{Kubernetes{Pods: "10.96.0.0/16"}, "overlap"},
		{Kubernetes{Pods: "10.64.0.0/12"}, "the host itself is in 10.77.0.0/24"},
		{Kubernetes{Services: "10.77.0.0/24"}, "the host itself is in 10.77.0.0/24"},
		{Kubernetes{Domain: "a..b"}, "cluster domain"},
		{Kubernetes{Domain: "Cluster"}, "cluster domain"},
		{Kubernetes{Domain: "a b"}, "cluster domain"},
		{Kubernetes{Domain: "x\n  forward . 192.0.2.1"}, "cluster domain"},
	} {
		err := test.spec.Validate(in)
		if (err == nil) != (test.want == "") || err != nil && (!strings.Contains(err.Error(), test.want)) {
			t.Errorf("%+v: got %v, want %q", test.spec, err, test.want)
		}
	}
}
