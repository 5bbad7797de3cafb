package ceph_test

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/spec"
)

// TestMemory counts the daemons that a host has.
func TestMemory(t *testing.T) {
	for _, test := range []struct {
		config  *spec.Config
		control bool
		want    int64 // MiB
	}{{&spec.Config{}, true, 0}, {cephtest.ThreeDisks(), true, 4096}, {cephtest.ThreeDisks(), false, 3072},
		{cephtest.AllServices(), true, 5120}} {
		if got := ceph.Memory(test.config, cephtest.PlacedOn("id-one")(), "one", test.control,
			16<<30) >> 20; got != test.want {
			t.Errorf("got %d MiB, want %d", got, test.want)
		}
	}
}

func TestMemoryChangesWithoutRestart(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Total = 62 << 30
		s.WantAlarm()
		s.Config.Ceph.OSDMemory = spec.AutoMemory
		if s.Starts("ceph") > 0 || strings.Count(s.Configured, fmt.Sprint(4<<30)) != 3 {
			t.Errorf("did %q, and sent %s", s.Acts, s.Configured)
		}
		s.WantAlarm()
	})
}
