package control

import (
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestPeersFollowHosts forgets a hypervisor that is online, and gives its name to another machine.
func TestPeersFollowHosts(t *testing.T) {
	r, _ := newCephRig(t)
	r.update(func(tx *store.Tx) {
		c := store.Configs().Get(tx, "first")
		c.OpenStack = &spec.OpenStack{}
		store.FirstConfig(tx, "first", c)
		p := store.Placement(tx).Clone()
		p.Cloud = &api.Cloud{}
		store.Placements().Put(tx, p)
	})
	want := func(when string, peers ...api.CloudPeer) {
		t.Helper()
		if got := r.placement().Cloud.Peers; got == nil || !slices.Equal(got, peers) {
			t.Fatalf("%s: got %#v", when, got)
		}
	}
	r.report("w", nil, api.ServiceStatus{OpenStack: &api.OpenStackStatus{Hypervisor: true}})
	want("with release 0.4", api.CloudPeer{Name: "w", Key: "sha256:1", Earlier: true})
	r.report("w", nil, api.ServiceStatus{})
	want("while it boots", api.CloudPeer{Name: "w", Key: "sha256:1", Earlier: true})
	r.report("w", nil, api.ServiceStatus{OpenStack: &api.OpenStackStatus{Hypervisor: true, ChecksPeers: true}})
	want("updated", api.CloudPeer{Name: "w", Key: "sha256:1"})

	r.forget("w", api.ForgetRequest{KeepDisks: true, Force: true})
	want("forgotten")
	if exposures := r.placement().Secrets.Exposures; len(exposures) != 1 {
		t.Errorf("its secrets are not reported: %+v", exposures)
	}
	r.update(func(tx *store.Tx) {
		h := &api.Host{Schema: 1, ID: "successor", Name: "w", Personality: "worker", Phase: api.InService}
		h.Fingerprint = "sha256:2"
		store.Hosts().Put(tx, h)
	})
	want("replaced", api.CloudPeer{Name: "w", Key: "sha256:2", Reused: true})
}

// TestDrainedHostIsExposed reports the secrets that stay on the disk of a drained host.
func TestDrainedHostIsExposed(t *testing.T) {
	r, _ := newCephRig(t)
	r.reportData(api.DataStatus{})
	r.report("w", nil, api.ServiceStatus{})
	r.drain("w")
	r.update(func(tx *store.Tx) {
		h := store.Hosts().Get(tx, "w")
		h.Administrative = api.Locked
		store.Hosts().Put(tx, h)
	})
	if p := r.placement(); len(p.Secrets.Exposures) != 1 {
		t.Errorf("got %+v", p)
	}
}
