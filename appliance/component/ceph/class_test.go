package ceph

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/spec"
)

func (w *world) setClass(id int, class string) {
	if w.maps.classes == nil {
		w.maps.classes = map[int]string{}
	}
	w.maps.classes[id] = class
}

func (s *site) addHardDisks(hosts ...string) {
	for _, host := range hosts {
		s.addOSDs(host, "10.77.0.3", 1)
		s.setClass(len(s.osds)-1, "hdd")
		s.setWeight(len(s.osds)-1, 16*testWeight)
	}
}

func (s *site) wantRules(want ...string) {
	s.t.Helper()
	s.settle()
	for i, p := range s.pools {
		if got := s.crush().Rules[p.Rule].Name; got != want[min(i, len(want)-1)] {
			s.t.Errorf("pool %s has the rule %s, want %q", p.Name, got, want)
		}
	}
}

func TestClasses(t *testing.T) {
	const mixed, ssd, hdd = "roost-1-per-host", "roost-1-per-host-ssd", "roost-1-per-host-hdd"
	withCoordinator(t, threePools(), func(s *site) {
		s.grow(2)
		s.addHardDisks("b", "b", "c")
		s.wantRules(mixed)
		s.wantAlarm("ceph-classes-mixed", "hdd and ssd")
		s.config.Ceph.DeviceClass, s.config.Ceph.PoolClasses = "ssd", map[string]string{"a": "hdd"}
		s.wantRules(mixed, ssd)
		s.wantAlarm("ceph-class-blocked", "in class hdd, copies: 3 needs 3 hosts")
		s.addHardDisks("d")
		s.maps.data, s.maps.stored = 5*tib, map[string]float64{"a": 5 * tib}
		s.wantRules(hdd, ssd)
		s.wantAlarm()
		if got := s.options["osd_pool_default_crush_rule"]["value"]; got != fmt.Sprint(s.pools[1].Rule) {
			t.Errorf("new pools get rule %s", got)
		}
		cache := &statusCache{Client: &cephClient{Machine: s.world}, IsAdmin: func() bool { return true },
			Now: time.Now}
		c, err := cache.clusterStatus(s.t.Context())
		if err != nil {
			t.Fatal(err)
		}
		p := plan{spec: s.config.Ceph.Defaults(), node: "one", placement: s.placement}
		if err := checkRemaining(p, c, c.osdsOn("d")); !strings.Contains(fmt.Sprint(err), "in class hdd") {
			t.Errorf("without the third host with hard disks: %v", err)
		}
		s.config.Ceph.PoolClasses = nil
		s.wantRules(hdd, ssd)
		s.wantAlarm("ceph-class-blocked", "80 % full")
		s.config.Ceph.DeviceClass = ""
		s.wantRules(hdd, ssd)
		s.config.Ceph.DeviceClass = spec.AnyClass
		s.wantRules(mixed)
	})
}

// TestClassGrows spreads a pool only over the hosts that have its class.
func TestClassGrows(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.config.Ceph.DeviceClass = "ssd"
		s.addHardDisks("b", "c")
		s.wantRules("roost-by-disk-ssd")
		s.wantAlarm("ceph-not-redundant ceph: in class ssd")
		s.grow(2)
		s.wantRules("roost-1-per-host-ssd")
	})
}

func TestDiskClass(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.config.Ceph.DeviceClass = "nvme"
		for i := range s.config.Ceph.Disks {
			s.config.Ceph.Disks[i].Class = "nvme"
		}
		s.wantRules("roost-by-disk-nvme")
		s.config.Ceph.Disks[0].Class = "hdd"
		_, err := s.run()
		if !strings.Contains(fmt.Sprint(err), "pools use its class") || s.maps.classes[s.idOf("/dev/a")] != "nvme" {
			t.Errorf("%v, classes %v", err, s.maps.classes)
		}
	})
}

func FuzzRuleName(f *testing.F) {
	for _, name := range []string{ruleByDisk, "roost-2-per-host-ssd", "roost-by-disk", "roost-01-per-host"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if l, managed := parseRuleName(name); managed != (l.ruleName() == name) || l.perHost < 0 {
			t.Errorf("%q has the layout %+v, managed: %v", name, l, managed)
		}
	})
}
