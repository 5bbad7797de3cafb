package osd_test

import (
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/osd"
)

func TestFlappingOSD(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		unit := s.Damage("/dev/b")
		if n := s.Starts(unit); n > 0 {
			t.Errorf("the back-off was reset %d times", n)
		}
		s.WantAlarm("ceph-disk-down", "keeps failing")
		s.Groups = "undersized+degraded+peered"
		if s.Starts(unit) == 0 {
			t.Error("the OSD waits although data is unavailable")
		}
		s.Groups = ""
		s.Damaged = ""
		s.WantRepair(api.RestartOSD, "/dev/b", "")
		s.RestartCounts = map[string]int{unit: 4}
		s.Converge()
		if s.RestartCounts[unit] == 0 {
			t.Error("the failures are discarded after minutes")
		}
		time.Sleep(osd.BackoffReset)
		s.Converge()
		if s.RestartCounts[unit] > 0 {
			t.Error("the failures still count after a day")
		}
	})
}
