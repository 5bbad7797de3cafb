package coordinator_test

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/client"
)

// isolate publishes a placement with one isolation, runs the host, and reports whether it has completed the stage.
func isolate(s *cephtest.Site, name string, stage api.State, addresses ...string) (complete bool) {
	s.Depart()
	s.Placement.Isolations = []api.Isolation{
		{Fence: "f", Host: "id-" + name, Name: name, State: stage, Addresses: addresses},
	}
	s.Agent.Complete = func(api.Isolation) { complete = true }
	s.Converge()
	return complete
}

func TestIsolation(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Grow(2)
		for _, s.Maps.Behind = range []bool{true, false} {
			if isolate(s, "b", api.Blocklisting, "10.77.0.3", "fd00::3") == s.Maps.Behind || len(s.Maps.Ranges) != 2 {
				t.Errorf("OSDs are behind: %v, blocklist %v", s.Maps.Behind, s.Maps.Ranges)
			}
		}
		if slices.ContainsFunc(s.OSDs, func(m client.OSD) bool { return (m.Up == 0) != (s.HostOf(m.ID) == "b") }) {
			t.Errorf("the OSDs are %+v", s.OSDs)
		}
		fenced := s.Placement
		if !isolate(s, "b", api.Lifting, "10.77.0.3", "fd00::3") || len(s.Maps.Ranges) != 0 {
			t.Errorf("after the return: %v", s.Maps.Ranges)
		}
		returned := s.Placement
		s.Placement = fenced
		s.Converge()
		if len(s.Maps.Ranges) != 0 {
			t.Errorf("a former coordinator has added %v", s.Maps.Ranges)
		}
		s.Placement = returned
		isolate(s, "b", api.Undone, "10.77.0.3")
		if err := s.ChangeRange("add", "10.77.0.3/32"); err != nil {
			t.Fatal(err)
		}
		s.Converge()
		if len(s.Maps.Ranges) != 0 {
			t.Errorf("a late entry remains: %v", s.Maps.Ranges)
		}
		isolate(s, "b", api.Blocklisting, "10.77.0.3")
		s.Placement = returned
		s.Converge()
		if len(s.Maps.Ranges) != 1 {
			t.Error("a former coordinator has lifted a newer fence")
		}
	})
}

// TestBlocklistedStart boots the only coordinator while it is blocklisted, with the placement from before that.
func TestBlocklistedStart(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		if err := s.ChangeRange("add", "10.77.0.2/32"); err != nil {
			t.Fatal(err)
		}
		clear(s.Units)
		s.Reboot()
		const manager = "ceph-mgr@one.service"
		if _, err := s.RunAgent(); err == nil || !strings.Contains(err.Error(), "blocklist") ||
			s.Units[manager] != "" || s.Units["ceph-osd@0.service"] != "active" {
			t.Errorf("got %v with the units %v", err, s.Units)
		}
		if !isolate(s, "one", api.Lifting, "10.77.0.2") || s.Units[manager] != "active" {
			t.Errorf("blocklist %v, units %v", s.Maps.Ranges, s.Units)
		}
	})
}
