package kubernetes

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube/kubetest"
	"roost/appliance/spec"
)

// TestRoomBesideCeph has an unprotected controller with 16 GiB. Its pods have 13,212 MiB, of which Ceph's default
// takes 2,048 and protectHosts 1,024.
func TestRoomBesideCeph(t *testing.T) {
	const unprotected = 13212
	set := &kubetest.Parse[spec.Kubelet](t, `[{"systemReserved":{"memory":"4Gi"}}]`)[0]
	for name, test := range map[string]struct {
		protect                      *bool
		unchanged, vms               bool
		storage                      int64 // GiB that Ceph needs in addition
		kubelet                      *spec.Kubelet
		allocatable, requested, used int64 // MiB
		want                         api.ProtectionBlocker
	}{
		"both fit":               {allocatable: unprotected, requested: 10140},
		"each fits alone":        {allocatable: unprotected, requested: 10141, want: api.ProtectionRequests},
		"the protection is off":  {protect: new(false), allocatable: unprotected, requested: 11164},
		"usage without requests": {allocatable: unprotected, used: 10000, want: api.ProtectionUsage},
		"Ceph needs no more":     {unchanged: true, allocatable: unprotected, requested: unprotected},
		"the kubelet has yet to restart": {
			protect: new(true), allocatable: unprotected, requested: 10141, want: api.ProtectionRequests,
		},
		"an eviction threshold": {
			kubelet: &spec.Kubelet{EvictionHard: map[string]string{"memory.available": "25%"}},
			protect: new(true), allocatable: unprotected, requested: 6145, want: api.ProtectionRequests,
		},
		"an admin's reservation": {kubelet: set, allocatable: 12188, requested: 10140},
		"too much beside an admin's reservation": {
			kubelet: set, allocatable: 12188, requested: 10141, want: api.ProtectionRequests,
		},
		"at the cap":          {storage: 6, allocatable: 8092, requested: 6044},
		"too much at the cap": {storage: 6, allocatable: 8092, requested: 6045, want: api.ProtectionRequests},
		"beside VMs":          {vms: true, allocatable: 6044, requested: 5020},
		"too much beside VMs": {vms: true, allocatable: 6044, requested: 5021, want: api.ProtectionRequests},
	} {
		h, _ := newHost(t)
		h.Storage = func(c *spec.Config, _ int64) int64 {
			if c.Ceph.OSDMemory == "" || test.unchanged {
				return (2 + test.storage) << 30
			}
			return (4 + test.storage) << 30
		}
		c := configured(spec.Kubernetes{ProtectHosts: test.protect, Kubelet: test.kubelet})
		c.Ceph = &spec.Ceph{}
		if test.vms {
			h.RunsWorkloads = true
			c.OpenStack = &spec.OpenStack{}
		}
		measured := room{allocatable: test.allocatable << 20, requested: test.requested << 20, used: test.used << 20}
		got, err := h.besideCeph(c, measured)
		if err != nil || got.blocker() != test.want {
			t.Errorf("%s: got %q for %+v: %v", name, got.blocker(), got, err)
		}
		if h.osdMemoryBlocker(c) != api.ProtectionUnchecked {
			t.Errorf("%s: a node reports room before it has checked", name)
		}
	}
}
