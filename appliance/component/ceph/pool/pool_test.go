package pool

import (
	"strings"
	"testing"

	"roost/appliance/spec"
)

// TestPools has a pool for each use that other components make of Ceph, whatever pools the site names.
func TestPools(t *testing.T) {
	kubernetes := &spec.Kubernetes{}
	openstack := &spec.OpenStack{}
	for _, test := range []struct {
		named []string
		more  spec.Components
		want  string
	}{
		{nil, spec.Components{}, "volumes"},
		{nil, spec.Components{Kubernetes: kubernetes}, "volumes kubernetes"},
		{[]string{"vms"}, spec.Components{Kubernetes: kubernetes}, "vms kubernetes"},
		{[]string{"vms", "kubernetes"}, spec.Components{Kubernetes: kubernetes}, "vms kubernetes"},
		{nil, spec.Components{OpenStack: openstack}, "volumes cinder glance"},
		{[]string{"glance"}, spec.Components{Kubernetes: kubernetes, OpenStack: openstack}, "glance kubernetes cinder"},
	} {
		test.more.Ceph = &spec.Ceph{Pools: test.named}
		if got := strings.Join(ImagePools(&spec.Config{
			Shared: spec.Shared{Components: test.more},
		}, nil), " "); got != test.want {
			t.Errorf("pools %s, want %s", got, test.want)
		}
	}
}
