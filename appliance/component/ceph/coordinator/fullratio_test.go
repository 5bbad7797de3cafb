package coordinator_test

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephtest"
)

// requestFullRatio publishes a placement with a new request to raise the full ratio.
func requestFullRatio(s *cephtest.Site) {
	s.Depart()
	s.Placement.FullRatio = &api.RaisedFullRatio{Until: time.Now().Add(api.FullRatioPeriod)}
}

func wantFullRatio(s *cephtest.Site, want float32, recorded string) {
	s.T.Helper()
	s.Converge()
	if s.Maps.FullRatio != want || s.Maps.NormalRatio != recorded {
		s.T.Fatalf("the full ratio is %v and the record %q, want %v and %q",
			s.Maps.FullRatio, s.Maps.NormalRatio, want, recorded)
	}
}

// TestFullRatio repeats a request, and lets it expire without a new placement.
func TestFullRatio(t *testing.T) {
	for _, test := range []struct {
		normal, raised float32
		recorded       string
	}{{0.95, 0.97, "0.95"}, {0.91, 0.93, "0.91"}, {0.96, 0.97, "0.96"}, {0.98, 0.98, "0.98"}} {
		cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
			s.Maps.FullRatio = test.normal
			wantFullRatio(s, test.normal, "")
			for range 2 {
				requestFullRatio(s)
				wantFullRatio(s, test.raised, test.recorded)
				time.Sleep(api.FullRatioPeriod * 3 / 4)
				wantFullRatio(s, test.raised, test.recorded)
			}
			time.Sleep(api.FullRatioPeriod / 4)
			wantFullRatio(s, test.normal, "")
		})
	}
}

func TestFullRatioOfAdministratorIsKept(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		requestFullRatio(s)
		wantFullRatio(s, 0.97, "0.95")
		s.Maps.FullRatio = 0.96
		s.Reboot()
		wantFullRatio(s, 0.96, "0.95")
		time.Sleep(api.FullRatioPeriod)
		wantFullRatio(s, 0.96, "")
	})
}

// TestFullRatioCrash restarts the coordinator before each action of raising and of restoring.
func TestFullRatioCrash(t *testing.T) {
	for n, done := 0, false; !done; n++ {
		cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
			s.Maps.FullRatio = 0.91
			s.Converge()
			crash := func() (survived bool) {
				defer s.Reboot()
				s.Left = n
				_, _ = s.RunAgent()
				return s.Left > 0
			}
			requestFullRatio(s)
			done = crash()
			wantFullRatio(s, 0.93, "0.91")
			time.Sleep(api.FullRatioPeriod)
			done = crash() && done
			wantFullRatio(s, 0.91, "")
		})
	}
}

func TestReplacedCoordinatorKeepsFullRatio(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Depart()
		s.Placement.Clustered = true
		old := s.Placement
		requestFullRatio(s)
		wantFullRatio(s, 0.97, "0.95")
		s.Placement = old
		if _, _ = s.RunAgent(); s.Maps.FullRatio != 0.97 {
			t.Errorf("a coordinator with an outdated placement set the full ratio to %v", s.Maps.FullRatio)
		}
	})
}
