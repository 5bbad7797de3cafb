package ceph

import (
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
)

// isolate publishes a placement with one isolation, runs the host, and reports whether it has completed the stage.
func (s *site) isolate(name string, stage api.State, addresses ...string) (complete bool) {
	s.depart()
	s.placement.Isolations = []api.Isolation{
		{Fence: "f", Host: "id-" + name, Name: name, State: stage, Addresses: addresses},
	}
	s.h.Complete = func(api.Isolation) { complete = true }
	s.settle()
	return complete
}

func TestIsolation(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.grow(2)
		for _, s.maps.behind = range []bool{true, false} {
			if s.isolate("b", api.Blocklisting, "10.77.0.3", "fd00::3") == s.maps.behind || len(s.maps.ranges) != 2 {
				t.Errorf("OSDs are behind: %v, blocklist %v", s.maps.behind, s.maps.ranges)
			}
		}
		if slices.ContainsFunc(s.osds, func(m member) bool { return (m.Up == 0) != (s.hostOf(m.ID) == "b") }) {
			t.Errorf("the OSDs are %+v", s.osds)
		}
		fenced := s.placement
		if !s.isolate("b", api.Lifting, "10.77.0.3", "fd00::3") || len(s.maps.ranges) != 0 {
			t.Errorf("after the return: %v", s.maps.ranges)
		}
		returned := s.placement
		s.placement = fenced
		if s.settle(); len(s.maps.ranges) != 0 {
			t.Errorf("a former coordinator has added %v", s.maps.ranges)
		}
		s.placement = returned
		s.isolate("b", api.Undone, "10.77.0.3")
		if err := s.changeRange("add", "10.77.0.3/32"); err != nil {
			t.Fatal(err)
		}
		if s.settle(); len(s.maps.ranges) != 0 {
			t.Errorf("a late entry remains: %v", s.maps.ranges)
		}
		s.isolate("b", api.Blocklisting, "10.77.0.3")
		s.placement = returned
		if s.settle(); len(s.maps.ranges) != 1 {
			t.Error("a former coordinator has lifted a newer fence")
		}
	})
}

// TestBlocklistedStart boots the only coordinator while it is blocklisted, with the placement from before that.
func TestBlocklistedStart(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		if err := s.changeRange("add", "10.77.0.2/32"); err != nil {
			t.Fatal(err)
		}
		clear(s.units)
		s.reboot()
		const manager = "ceph-mgr@one.service"
		if _, err := s.run(); err == nil || !strings.Contains(err.Error(), "blocklist") ||
			s.units[manager] != "" || s.units["ceph-osd@0.service"] != "active" {
			t.Errorf("got %v with the units %v", err, s.units)
		}
		if !s.isolate("one", api.Lifting, "10.77.0.2") || s.units[manager] != "active" {
			t.Errorf("blocklist %v, units %v", s.maps.ranges, s.units)
		}
	})
}
