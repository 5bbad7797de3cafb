package control

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestComponentRestarts predicts the restarts of typical changes.
func TestComponentRestarts(t *testing.T) {
	config := func() *spec.Config {
		return &spec.Config{
			Interfaces: []spec.Interface{{Addresses: []string{"10.77.0.2/24", "10.78.0.2/24"}}},
			Shared: spec.Shared{
				Components: spec.Components{
					Kubernetes: &spec.Kubernetes{},
					Ceph:       &spec.Ceph{Copies: 1, Objects: true, Disks: []spec.CephDisk{{Path: "/dev/a"}}},
					OpenStack:  &spec.OpenStack{},
				},
			},
		}
	}
	for _, test := range []struct {
		name        string
		personality api.Personality
		change      func(*spec.Config)
		want        string
	}{
		{"time servers", "all-in-one", func(c *spec.Config) { c.NTP = []string{"10.0.0.1"} }, ""},
		{"copies and pools", "all-in-one", func(c *spec.Config) {
			c.Ceph.Copies = 3
			c.Ceph.Pools = []string{"a"}
		}, ""},
		{"disk of another host", "all-in-one", func(c *spec.Config) {
			c.Ceph.Disks = append(c.Ceph.Disks, spec.CephDisk{Path: "/dev/b", Host: "two"})
		}, ""},
		{"disk of this host", "all-in-one", func(c *spec.Config) {
			c.Ceph.Disks = append(c.Ceph.Disks, spec.CephDisk{Path: "/dev/b"})
		}, "kubelet openstack-nova-compute"},
		{"site address", "controller", func(c *spec.Config) { c.SiteAddresses = []string{"10.77.0.100/24"} },
			"kube-apiserver ceph-radosgw@one openstack-front"},
		{"cluster network", "controller", func(c *spec.Config) { c.Ceph.Cluster = "10.78.0.0/24" },
			"ceph-mon@one ceph-mgr@one ceph-radosgw@one ceph-osd@*"},
		{"no gateway", "controller", func(c *spec.Config) { c.Ceph.Objects = false }, "kubelet -ceph-radosgw@one"},
		{"no disk", "controller", func(c *spec.Config) { c.Ceph.Disks = nil }, "kubelet"},
		{"no disk on a worker", "worker", func(c *spec.Config) { c.Ceph.Disks = nil }, "kubelet -ceph-osd@*"},
		{"issuer on a worker", "worker", func(c *spec.Config) { c.Kubernetes.OIDC = &spec.OIDC{} }, ""},
		{"issuer", "controller", func(c *spec.Config) { c.Kubernetes.OIDC = &spec.OIDC{} }, "kube-apiserver"},
		{"registry password", "worker", func(c *spec.Config) {
			c.Kubernetes.Registries = []spec.Registry{{Name: "r.example", Username: "u", Password: "p"}}
		}, "containerd"},
		{"address", "worker", func(c *spec.Config) { c.Interfaces[0].Addresses[0] = "10.77.0.3/24" },
			"kube-api-proxy kubelet kube-proxy ceph-osd@*"},
		{"no Kubernetes", "worker", func(c *spec.Config) { c.Kubernetes = nil },
			"-containerd -kube-api-proxy -kubelet -kube-proxy"},
	} {
		after := config()
		test.change(after)
		var got []string
		first := map[bool]string{true: "1", false: "2"}[test.personality.RunsControlPlane()]
		placement := api.FirstPlacement(first, "one", []string{"https://10.77.0.2:7443"})
		for _, r := range componentRestarts(&api.Host{
			ID: "1", Name: "one", Personality: test.personality,
			HostHardware: api.HostHardware{Memory: 32 << 30},
		}, placement, config(), after) {
			got = append(got, map[bool]string{true: "-"}[r.Stops]+strings.TrimSuffix(r.Unit, ".service"))
			if r.Interrupts == "" {
				t.Errorf("%s: %s does not say what it interrupts", test.name, r.Unit)
			}
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
