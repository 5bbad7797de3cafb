package ceph

import (
	"testing"
	"time"

	"roost/appliance/api"
)

// requestFullRatio publishes a placement with a new request to raise the full ratio.
func (s *site) requestFullRatio() {
	s.depart()
	s.placement.FullRatio = &api.RaisedFullRatio{Until: time.Now().Add(api.FullRatioPeriod)}
}

func (s *site) wantFullRatio(want float32, recorded string) {
	s.t.Helper()
	if s.settle(); s.maps.fullRatio != want || s.maps.normalRatio != recorded {
		s.t.Fatalf("the full ratio is %v and the record %q, want %v and %q",
			s.maps.fullRatio, s.maps.normalRatio, want, recorded)
	}
}

// TestFullRatio repeats a request, and lets it expire without a new placement.
func TestFullRatio(t *testing.T) {
	for _, test := range []struct {
		normal, raised float32
		recorded       string
	}{{0.95, 0.97, "0.95"}, {0.91, 0.93, "0.91"}, {0.96, 0.97, "0.96"}, {0.98, 0.98, "0.98"}} {
		withCoordinator(t, three(), func(s *site) {
			s.maps.fullRatio = test.normal
			s.wantFullRatio(test.normal, "")
			for range 2 {
				s.requestFullRatio()
				s.wantFullRatio(test.raised, test.recorded)
				time.Sleep(api.FullRatioPeriod * 3 / 4)
				s.wantFullRatio(test.raised, test.recorded)
			}
			time.Sleep(api.FullRatioPeriod / 4)
			s.wantFullRatio(test.normal, "")
		})
	}
}

func TestFullRatioOfAdministratorIsKept(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.requestFullRatio()
		s.wantFullRatio(0.97, "0.95")
		s.maps.fullRatio = 0.96
		s.reboot()
		s.wantFullRatio(0.96, "0.95")
		time.Sleep(api.FullRatioPeriod)
		s.wantFullRatio(0.96, "")
	})
}

// TestFullRatioCrash restarts the coordinator before each action of raising and of restoring.
func TestFullRatioCrash(t *testing.T) {
	for n, done := 0, false; !done; n++ {
		withCoordinator(t, three(), func(s *site) {
			s.maps.fullRatio = 0.91
			s.settle()
			crash := func() (survived bool) {
				defer s.reboot()
				s.left = n
				_, _ = s.run()
				return s.left > 0
			}
			s.requestFullRatio()
			done = crash()
			s.wantFullRatio(0.93, "0.91")
			time.Sleep(api.FullRatioPeriod)
			done = crash() && done
			s.wantFullRatio(0.91, "")
		})
	}
}

func TestReplacedCoordinatorKeepsFullRatio(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.depart()
		s.placement.Clustered = true
		old := s.placement
		s.requestFullRatio()
		s.wantFullRatio(0.97, "0.95")
		s.placement = old
		if _, _ = s.run(); s.maps.fullRatio != 0.97 {
			t.Errorf("a coordinator with an outdated placement set the full ratio to %v", s.maps.fullRatio)
		}
	})
}
