package ceph

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"roost/appliance/spec"
)

const tib = 1 << 40

func TestOneHostReportsHungOSD(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		if got := s.options["mon_osd_min_down_reporters"]["value"]; got != "1" {
			t.Errorf("%q hosts must report an OSD", got)
		}
	})
}

// withPairs runs a test on three hosts with two disks each, which are 60 % full.
func withPairs(t *testing.T, test func(*site)) {
	withCoordinator(t, withDisks(three().Ceph.Disks[:2]...), func(s *site) {
		s.addOSDs("b", "10.77.0.3", 2)
		s.addOSDs("c", "10.77.0.4", 2)
		s.settle()
		s.wantAlarm()
		s.maps.data = 1.2 * tib
		s.settle()
		s.wantAlarm("ceph-recovery-space-low")
		test(s)
	})
}

func TestNoout(t *testing.T) {
	withPairs(t, func(s *site) {
		s.osds[5].State = []string{"noout"} // by an operator
		for _, step := range []struct {
			name   string
			change func()
			held   bool
		}{
			{"a disk fails", func() { s.osds[2].Up = 0 }, true},
			{"it returns", func() { s.osds[2].Up = 1 }, false},
			{"its host fails", func() { s.setUp("b", 0) }, false},
			{"the other disk returns", func() { s.osds[3].Up = 1 }, true},
			{"a new coordinator finds a new disk", func() { s.reboot(); s.addOSDs("b", "10.77.0.3", 1) }, false},
		} {
			step.change()
			s.settle()
			if s.osds[2].hasNoout() != step.held || !s.osds[5].hasNoout() || (s.maps.held != "") != step.held ||
				strings.Contains(s.alarms(), "ceph-recovery-blocked") != step.held {
				t.Errorf("%s: OSDs %v, record %q, alarms %s", step.name, s.osds, s.maps.held, s.alarms())
			}
		}
	})
}

func TestGoneDoesNotOverfill(t *testing.T) {
	for _, replace := range []func(*site){
		func(s *site) { s.disks["/dev/a"] = s.disks["/dev/d"] },
		func(s *site) { s.config.Ceph.Disks = append(s.config.Ceph.Disks, spec.CephDisk{Path: "/dev/d"}) },
	} {
		withPairs(t, func(s *site) {
			s.damage("/dev/a")
			delete(s.disks, "/dev/a")
			s.config.Ceph.Disks[0].Gone = true
			if _, err := s.run(); !strings.Contains(fmt.Sprint(err), "add the new disk first") || len(s.osds) != 6 {
				t.Errorf("%v, OSDs %v", err, s.osds)
			}
			replace(s)
			if s.settle(); strings.Contains(fmt.Sprint(s.osds), s.damaged) {
				t.Errorf("with a new disk: OSDs %v", s.osds)
			}
		})
	}
}

// TestRecoveryFits fails random disks of three hosts, each of which has one replica of all data.
func TestRecoveryFits(t *testing.T) {
	for seed := range uint64(500) {
		random, w := rand.New(rand.NewPCG(seed, 0)), &world{}
		w.maps.rules = []rule{{1, "roost-1-per-host"}}
		for _, host := range []string{"a", "b", "c"} {
			w.addOSDs(host, "10.77.0.3", 1+random.IntN(4))
		}
		for i := range w.osds {
			w.osds[i].Up = min(random.IntN(4), 1)
			w.setWeight(i, (1+random.IntN(3))*testWeight)
		}
		c := &cluster{osdMap: osdMap{OSDs: w.osds, Pools: []pool{{Rule: 1, Size: 3}}}, Crush: w.crush()}
		c.Placement.Data = 4 * tib * random.Float64()
		held, _ := unrecoverable(plan{}, c)
		out := slices.DeleteFunc(c.placed(), func(o placedOSD) bool { return o.Up == 1 || hasOSD(held, o) })
		for _, h := range allHosts(c, out...) {
			if h.osds < len(c.osdsOn(h.name)) && c.Placement.Data >= maxFill*float64(h.capacity) {
				t.Errorf("seed %d: host %s is overfilled without %v", seed, h.name, idsOf(out))
			}
		}
		if len(held) > 0 && c.Placement.Data < maxFill*tib {
			t.Errorf("seed %d: %v stay in although any disk has room", seed, idsOf(held))
		}
	}
}
