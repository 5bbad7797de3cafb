package ceph

import (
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
		target := budgetOf(*c.Ceph, test.fits, "one", total).osdTarget >> 20
		reserved := Memory(c, &api.Placement{AutoOSDMemory: test.fits}, "one", true, total) >> 20
		if target != test.target || reserved != test.reserved {
			t.Errorf("%+v: the target is %d MiB, and %d MiB are reserved", test, target, reserved)
		}
	}
}
