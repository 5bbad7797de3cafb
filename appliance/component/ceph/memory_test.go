package ceph

import (
	"math/rand/v2"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestMemoryByHost has a controller with CephFS. The kernel reports 97 % of the installed memory.
func TestMemoryByHost(t *testing.T) {
	for _, test := range []struct {
		installed, osds  int64 // GiB
		fits             bool
		setting          string
		target, reserved int64 // MiB
	}{
		{8, 3, false, "", 1024, 4608}, {64, 2, false, "", 1536, 4608}, {128, 1, false, "", 2048, 3584},
		{8, 3, true, "", 1024, 4608}, {8, 1, true, "", 1024, 2560}, {16, 1, true, "", 2560, 5632},
		{32, 2, true, "", 4096, 12390}, {32, 3, true, "", 2560, 11776}, {64, 4, false, "auto", 4096, 22220},
		{128, 24, true, "", 2048, 61542}, {64, 1, false, "10GiB", 10240, 14848},
	} {
		c := &spec.Config{}
		total := test.installed * gib / 100 * 97
		c.Ceph = &spec.Ceph{Disks: make([]spec.CephDisk, test.osds), Files: true, OSDMemory: test.setting}
		p := &api.Placement{AutoOSDMemory: test.fits}
		target := budgetOf(*c.Ceph, p, "one", total).osdTarget >> 20
		reserved := Memory(c, p, "one", true, total) >> 20
		if target != test.target || reserved != test.reserved {
			t.Errorf("%+v: the target is %d MiB, and %d MiB are reserved", test, target, reserved)
		}
	}
}

func autoBudget(capped bool, osds int, total int64) budget {
	p := &api.Placement{AutoOSDMemory: true, CapOSDMemory: capped}
	return budgetOf(spec.Ceph{Disks: make([]spec.CephDisk, osds)}, p, "one", total)
}

func TestCappedTarget(t *testing.T) {
	for _, test := range []struct {
		installed, osds int   // GiB
		target          int64 // MiB
	}{{16, 1, 2048}, {16, 3, 1024}, {32, 1, 2048}, {32, 3, 2048}, {32, 6, 1536}, {48, 3, 3584}, {64, 3, 4096}} {
		if got := autoBudget(true, test.osds, int64(test.installed)*gib/100*97).osdTarget >> 20; got != test.target {
			t.Errorf("%+v: the target is %d MiB", test, got)
		}
	}
	large := spec.Ceph{Disks: make([]spec.CephDisk, 1), OSDMemory: "4GiB"}
	if got := budgetOf(large, &api.Placement{CapOSDMemory: true}, "one", 32*gib).osdTarget; got != 4*gib {
		t.Errorf("the cap reduces a configured target to %d MiB", got>>20)
	}
}

// TestCapProperties compares random hosts with the same host without the cap, and with a larger one.
func TestCapProperties(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 10000 {
		osds := 1 + random.IntN(8)
		total := 4*gib + random.Int64N(124*gib)
		added := random.Int64N(32 * gib)
		b := autoBudget(true, osds, total)
		larger := autoBudget(true, osds, total+added)
		switch {
		case total <= 32*gib && b.osdTarget > 2*gib:
			t.Fatalf("%d OSDs on %d MiB exceed the cap: %+v", osds, total>>20, b)
		case b.osdReserved > autoBudget(false, osds, total).osdReserved:
			t.Fatalf("the cap takes memory from workloads with %d OSDs on %d MiB: %+v", osds, total>>20, b)
		case larger.osdTarget < b.osdTarget:
			t.Fatalf("%d OSDs on %d MiB get less with %d MiB more: %+v", osds, total>>20, added>>20, larger)
		case added >= 8*gib && int64(osds)*(larger.osdReserved-b.osdReserved) > added:
			t.Fatalf("%d OSDs on %d MiB take more than a further %d MiB: %+v", osds, total>>20, added>>20, larger)
		}
	}
}
