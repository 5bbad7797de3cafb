package cephtest

import (
	"strings"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephx"
	"roost/appliance/spec"
)

// FSID is the ID of the simulated cluster.
const FSID = "6f7c1c1e-52a0-4a3e-9d29-3a1d5a7d7f10"

// SomeKeys returns the keys that the site issues to the host "one".
func SomeKeys() map[string]string {
	keys := map[string]string{cephx.SecretFSID: FSID}
	for _, user := range append(cephx.PoolUsers(), cephx.UserMonitor, cephx.UserAdmin, cephx.UserReader,
		cephx.UserBootstrap, cephx.ManagerUser("one"),
		cephx.MetadataUser("one"), cephx.GatewayUser("one")) {
		keys[user] = cephx.KeyOf([]byte("seed"), user)
	}
	keys[cephx.SecretAccess] = "ACCESS"
	keys[cephx.SecretSecret] = "AQ-secret"
	keys[cephx.OSDKeys] = "AQ-osds"
	return keys
}

// PlacedOn returns the placement of a site whose roles are all on one host.
func PlacedOn(host string) func() *api.Placement {
	p := api.FirstPlacement(host, "one", []string{"https://10.77.0.2:7443"})
	p.Founder = host
	p.Revision = 1
	return func() *api.Placement { return p }
}

// MonitorsOn returns a placement with the manager on host one, and monitors whose names may end in +joining or
// +leaving.
func MonitorsOn(monitors ...string) *api.Placement {
	p := PlacedOn("id-one")().Clone()
	p.Founder = ""
	p.Monitors = nil
	for _, text := range monitors {
		name, state, found := strings.Cut(text, "+")
		if !found {
			state = string(api.Joined)
		}
		address := map[string]string{"one": "10.77.0.2", "two": "10.77.0.3", "three": "10.77.0.4"}[name]
		p.Monitors = append(p.Monitors,
			api.Instance{Host: "id-" + name, Name: name, Address: address, State: api.State(state)})
	}
	return p
}

// WithDisks returns a configuration of Ceph with these disks.
func WithDisks(disks ...spec.CephDisk) *spec.Config {
	return &spec.Config{Shared: spec.Shared{Components: spec.Components{Ceph: &spec.Ceph{Disks: disks}}}}
}

// ThreeDisks returns a configuration of Ceph with the disks /dev/a to /dev/c.
func ThreeDisks() *spec.Config {
	return WithDisks(spec.CephDisk{Path: "/dev/a"}, spec.CephDisk{Path: "/dev/b"}, spec.CephDisk{Path: "/dev/c"})
}

// AllServices asks for everything on three disks.
func AllServices() *spec.Config {
	c := ThreeDisks()
	c.Ceph.Files = true
	c.Ceph.Objects = true
	c.Kubernetes = &spec.Kubernetes{}
	return c
}

// WithLeavingDisk is like [ThreeDisks], with leave set on /dev/a, and with further disks.
func WithLeavingDisk(disks ...spec.CephDisk) *spec.Config {
	return WithDisks(append([]spec.CephDisk{{Path: "/dev/a", Leave: true}, {Path: "/dev/b"}, {Path: "/dev/c"}},
		disks...)...)
}
