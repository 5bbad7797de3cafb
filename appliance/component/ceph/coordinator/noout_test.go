package coordinator_test

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/spec"
)

func TestOneHostReportsHungOSD(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		if got := s.Options["mon_osd_min_down_reporters"]["value"]; got != "1" {
			t.Errorf("%q hosts must report an OSD", got)
		}
	})
}

// withPairs runs a test on three hosts with two disks each, which are 60 % full.
func withPairs(t *testing.T, test func(*cephtest.Site)) {
	cephtest.WithSite(t, cephtest.WithDisks(cephtest.ThreeDisks().Ceph.Disks[:2]...), func(s *cephtest.Site) {
		s.AddOSDs("b", "10.77.0.3", 2)
		s.AddOSDs("c", "10.77.0.4", 2)
		s.Converge()
		s.WantAlarm()
		s.Maps.Data = 1.2 * cephtest.TiB
		s.Converge()
		s.WantAlarm("ceph-recovery-space-low")
		test(s)
	})
}

func TestNoout(t *testing.T) {
	withPairs(t, func(s *cephtest.Site) {
		s.OSDs[5].State = []string{"noout"} // flag of an operator
		for _, step := range []struct {
			name   string
			change func()
			held   bool
		}{
			{"a disk fails", func() { s.OSDs[2].Up = 0 }, true},
			{"it returns", func() { s.OSDs[2].Up = 1 }, false},
			{"its host fails", func() { s.SetUp("b", 0) }, false},
			{"the other disk returns", func() { s.OSDs[3].Up = 1 }, true},
			{"a new coordinator finds a new disk", func() { s.Reboot(); s.AddOSDs("b", "10.77.0.3", 1) }, false},
		} {
			step.change()
			s.Converge()
			if s.OSDs[2].HasNoout() != step.held || !s.OSDs[5].HasNoout() || (s.Maps.Held != "") != step.held ||
				strings.Contains(s.Alarms(), "ceph-recovery-blocked") != step.held {
				t.Errorf("%s: OSDs %v, record %q, alarms %s", step.name, s.OSDs, s.Maps.Held, s.Alarms())
			}
		}
	})
}

func TestGoneDoesNotOverfill(t *testing.T) {
	for _, replace := range []func(*cephtest.Site){
		func(s *cephtest.Site) { s.Disks["/dev/a"] = s.Disks["/dev/d"] },
		func(s *cephtest.Site) {
			s.Config.Ceph.Disks = append(s.Config.Ceph.Disks, spec.CephDisk{Path: "/dev/d"})
		},
	} {
		withPairs(t, func(s *cephtest.Site) {
			s.Damage("/dev/a")
			delete(s.Disks, "/dev/a")
			s.Config.Ceph.Disks[0].Gone = true
			if _, err := s.RunAgent(); !strings.Contains(fmt.Sprint(err), "add the new disk first") ||
				len(s.OSDs) != 6 {
				t.Errorf("%v, OSDs %v", err, s.OSDs)
			}
			replace(s)
			s.Converge()
			if strings.Contains(fmt.Sprint(s.OSDs), s.Damaged) {
				t.Errorf("with a new disk: OSDs %v", s.OSDs)
			}
		})
	}
}
