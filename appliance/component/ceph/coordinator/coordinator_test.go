package coordinator_test

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephtest"
)

// TestReplacedCoordinator has a controller return that still has its old placement and configuration.
func TestReplacedCoordinator(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Depart()
		s.Placement.Clustered = true
		old := s.Placement
		s.Depart()
		s.Converge()
		s.Placement = old
		s.Config = cephtest.ThreeDisks()
		s.Config.Ceph.Copies = 1
		done := len(s.Acts)
		if _, err := s.RunAgent(); !strings.Contains(fmt.Sprint(err), "another controller") || len(s.Acts) > done {
			t.Errorf("%v, and it did %q", err, s.Acts[done:])
		}
		s.Agent.EpochOf = func(*api.Placement) int64 { return 2 } // the site continues from this controller's store
		s.Converge()
		if s.Pools[0].Size != 1 {
			t.Errorf("in a new epoch: pools %v", s.Pools)
		}
	})
}

// TestLoopCrash kills the daemon before each action of a growth, a retirement and a removal.
func TestLoopCrash(t *testing.T) {
	for n, done := 0, false; !done; n++ {
		cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
			for i, host := range []string{"b", "c", "d"} {
				s.AddOSDs(host, fmt.Sprintf("10.77.0.%d", 3+i), 1)
			}
			s.Config = cephtest.WithLeavingDisk()
			s.Maps.Safe = true
			s.Left = n
			s.Depart(departureOf("d", api.Removing, "10.77.0.5"))
			_, _ = s.RunAgent()
			done = s.Left > 0
			s.Reboot()
			status := s.Converge()
			if len(s.OSDs) != 4 || len(s.Maps.Rules) != 1 || status.Data.ReplicasPerHost != 1 ||
				len(status.Data.Removed) != 1 || len(status.Operations) > 0 {
				t.Fatalf("died before action %d: OSDs %v, rules %v, %+v", n, s.OSDs, s.Maps.Rules, status)
			}
		})
	}
}

// TestCoordinatorAlarms has only the coordinator report the state of the cluster.
func TestCoordinatorAlarms(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Placement = s.Placement.Clone()
		s.Placement.Managers = append(s.Placement.Managers, api.Instance{Host: "id-b", Name: "b", State: api.Joined})
		s.Maps.Health = map[string]any{"MON_CLOCK_SKEW": map[string]any{
			"summary": map[string]string{"message": "clock skew detected on mon.b"}}}
		s.Converge()
		s.WantAlarm("ceph-no-standby ceph: the manager has no standby",
			"ceph-clock-skew ceph: clock skew detected on mon.b")
		s.Placement = s.Placement.Clone()
		s.Placement.Active = "id-b"
		if data := s.Converge().Data; data.Replicas > 0 || data.OSDs != 3 {
			t.Errorf("after a switchover: %+v", data)
		}
		s.WantAlarm()
	})
}
