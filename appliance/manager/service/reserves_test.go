package service

import (
	"fmt"
	seeded "math/rand"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/quick"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// fakeOffer is that of a host with 10,000 MiB for VMs, of which Ceph's reserve takes 1,000 and the overhead 2,000.
func fakeOffer(_ *api.Host, p *api.Placement, c *spec.Config) int {
	offer := 10000
	if !p.AwaitsOSDMemory(c) {
		offer -= 1000
	}
	if !p.AwaitsMemoryOverhead(c) {
		offer -= 2000
	}
	return offer
}

// olderSite returns a site without reserves. Its hypervisors, a, b and so on, have VMs of the given sizes.
func olderSite(vms ...[]int) (*api.Placement, *memoryFacts) {
	f := &memoryFacts{committed: true, offered: fakeOffer}
	for i, sizes := range vms {
		h := &api.Host{Name: string(rune('a' + i)), Phase: api.InService}
		h.Components = []api.Component{{Name: "openstack-compute", State: api.Ready}}
		h.OpenStack = &api.OpenStackStatus{Hypervisor: true, Load: &api.HypervisorLoad{Memory: sizes}}
		c := &spec.Config{}
		c.Ceph = &spec.Ceph{}
		c.OpenStack = &spec.OpenStack{}
		f.hosts = append(f.hosts, configuredHost{h, c})
	}
	return &api.Placement{Cloud: &api.Cloud{}}, f
}

func TestReserves(t *testing.T) {
	for name, test := range map[string]struct {
		vms            [][]int
		change         func(f *memoryFacts)
		ceph, overhead bool
		waits          string
	}{
		"both fit":           {vms: [][]int{{7000}}, ceph: true, overhead: true},
		"each fits alone":    {vms: [][]int{{8000}}, ceph: true, waits: "it would leave them 7000 MiB"},
		"a full host":        {vms: [][]int{{5000, 5000}}, waits: "the VMs of a have 10000 MiB"},
		"a drain":            {vms: [][]int{{5000}, {4500}}, waits: "no longer have room for the VMs of a"},
		"no drain before it": {vms: [][]int{{6000}, {6000}}, ceph: true, overhead: true},
		"a third host":       {vms: [][]int{{5000}, {4500}, {}}, ceph: true, overhead: true},
		"a third host with an older CPU": {
			vms: [][]int{{5000}, {4500}, {}}, waits: "no longer have room for the VMs of a",
			change: func(f *memoryFacts) {
				f.hosts[0].OpenStack.CPUModels = []string{"new"}
				f.hosts[1].OpenStack.CPUModels = []string{"new"}
			},
		},
		"pods": {
			vms: [][]int{{}}, overhead: true, waits: "the pods on a request",
			change: func(f *memoryFacts) { f.hosts[0].OSDMemoryBlocker = api.ProtectionRequests },
		},
		"an update": {
			vms: [][]int{{}}, waits: "update", change: func(f *memoryFacts) { f.committed = false },
		},
		"a restore": {
			vms: [][]int{{}}, waits: "backup restore", change: func(f *memoryFacts) { f.restoring = true },
		},
		"no list of VMs": {
			vms: [][]int{{}}, waits: "not listed", change: func(f *memoryFacts) { f.hosts[0].OpenStack.Load = nil },
		},
		"an offline host": {
			vms: [][]int{{}}, waits: "offline", change: func(f *memoryFacts) { f.hosts[0].Availability = api.Offline },
		},
		"a locked host": {
			vms: [][]int{{}}, waits: "locked", change: func(f *memoryFacts) { f.hosts[0].Lock = &api.Lock{} },
		},
		"values of an admin": {
			vms: [][]int{{10000}}, ceph: true, overhead: true,
			change: func(f *memoryFacts) {
				f.hosts[0].config.Ceph.OSDMemory = "1GiB"
				f.hosts[0].config.OpenStack.MemoryOverhead = "0MiB"
			},
		},
	} {
		p, f := olderSite(test.vms...)
		if test.change != nil {
			test.change(f)
		}
		change := stepReserves(p, f).description
		if p.AutoOSDMemory != test.ceph || p.AutoMemoryOverhead != test.overhead ||
			(change != "") != (test.ceph || test.overhead) {
			t.Errorf("%s: Ceph %v, overhead %v, after %q", name, p.AutoOSDMemory, p.AutoMemoryOverhead, change)
		}
		if again := stepReserves(p, f).description; again != "" {
			t.Errorf("%s: the next step is %q", name, again)
		}
		pending := pendingReserves(p, f)
		if !strings.Contains(fmt.Sprint(pending), test.waits) || (pending == nil) != (test.waits == "") ||
			slices.ContainsFunc(pending, func(o api.Operation) bool { return o.Blocker != "" }) {
			t.Errorf("%s: pending are %+v", name, pending)
		}
	}
}

// TestReservesLeaveRoom checks two hosts, for which a drain needs no scheduler: all VMs must fit on the other.
func TestReservesLeaveRoom(t *testing.T) {
	property := func(seed uint64) bool {
		random := rand.New(rand.NewPCG(seed, 0))
		vms := make([][]int, 2)
		total := 0
		for i := range vms {
			for range random.IntN(5) {
				vms[i] = append(vms[i], 500*(1+random.IntN(5)))
			}
			slices.SortFunc(vms[i], func(a, b int) int { return b - a })
			total += hypervisor{vms: vms[i]}.used()
		}
		p, f := olderSite(vms...)
		stepReserves(p, f)
		offer := fakeOffer(nil, p, f.hosts[0].config)
		fit := max(hypervisor{vms: vms[0]}.used(), hypervisor{vms: vms[1]}.used()) <= offer
		drains := total <= offer || total > 10000
		prompt := total > 7000 || offer == 7000
		return fit && drains && prompt
	}
	if err := quick.Check(property, &quick.Config{MaxCount: 2000, Rand: seeded.New(seeded.NewSource(1))}); err != nil {
		t.Error(err)
	}
}
