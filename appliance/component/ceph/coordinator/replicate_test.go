package coordinator_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/component/ceph/replication"
	"roost/appliance/spec"
)

func rulesOf(s *cephtest.Site) (list []int) {
	for _, p := range s.Pools {
		list = append(list, p.Rule)
	}
	return list
}

func threePools() *spec.Config {
	c := cephtest.ThreeDisks()
	c.Ceph.Pools = []string{"a", "b", "c"}
	return c
}

// TestGrow moves one pool at a time, also those of others, but none with a rule of an operator.
func TestGrow(t *testing.T) {
	cephtest.WithSite(t, threePools(), func(s *cephtest.Site) {
		s.Maps.Rules = []client.Rule{{ID: 1, Name: "own"}}
		s.Pools = append(s.Pools, client.Pool{Name: ".mgr", Size: 3, MinSize: 2},
			client.Pool{Name: "x", Rule: 1, Size: 3, MinSize: 2})
		if data := s.Converge().Data; data.FailureDomain != "osd" || data.ReplicasPerHost != 3 || data.OSDs != 3 {
			t.Errorf("on one host: %+v", data)
		}
		s.WantAlarm()
		s.Maps.Data = 0.9 * (1 << 40)
		if data := s.Grow(2).Data; !strings.Contains(data.Waiting, "host b would be more than 80 % full") {
			t.Errorf("with small hosts: %+v", data)
		}
		s.WantAlarm("ceph-not-redundant", "add disks to it")
		s.Maps.Data = 1 << 30
		s.Groups = "active+remapped+backfilling"
		if status := s.Converge(); !slices.Equal(rulesOf(s), []int{0, 0, 0, 0, 1}) || len(status.Operations) != 1 {
			t.Errorf("while data moves: rules %v, %+v", rulesOf(s), status.Operations)
		}
		s.Groups = ""
		status := s.Converge()
		if data := status.Data; !slices.Equal(rulesOf(s), []int{2, 2, 2, 2, 1}) || data.FailureDomain != "host" ||
			data.ReplicasPerHost != 1 || !data.Clean || len(status.Operations) > 0 {
			t.Errorf("rules %v, %+v, %+v", rulesOf(s), data, status.Operations)
		}
		for option, want := range map[string]string{
			"osd_pool_default_crush_rule": "2", "mon_osd_down_out_subtree_limit": "host",
		} {
			if got := s.Options[option]["value"]; got != want {
				t.Errorf("%s is %s", option, got)
			}
		}
		s.WantAlarm()
		done := len(s.Acts)
		if again := s.Converge(); len(s.Acts) > done || fmt.Sprint(*again.Data) != fmt.Sprint(*status.Data) {
			t.Errorf("when idle: did %q, and reported %+v", s.Acts[done:], again.Data)
		}
		s.SetUp("c", 0)
		s.Converge()
		s.WantAlarm("ceph-host-down ceph: all OSDs are down on c")
	})
}

// TestRemappedReplicas counts where the replicas are. With a host down, a placement group can stay remapped for ever.
func TestRemappedReplicas(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Grow(2) // OSDs 0 to 2 are on the first host
		s.Groups = "active+clean+remapped"
		for want, osds := range map[int][]int{1: {0, 3, 4}, 2: {0, 1, 3}, 3: {4}} {
			s.Maps.Remapped = []client.ActingSet{
				{ID: "0.1f", OSDs: osds},
				{ID: "7.0", OSDs: []int{0, 1, 2}}, // there is no pool 7
			}
			s.Acts = append(s.Acts, "a new OSD map")
			if data := s.Converge().Data; data.ReplicasPerHost != want || data.Clean {
				t.Errorf("with replicas on the OSDs %v: %+v", osds, data)
			}
		}
	})
}

// TestLaterHosts starts a site with the disks of hosts that are approved later.
func TestLaterHosts(t *testing.T) {
	config := cephtest.WithDisks(spec.CephDisk{Host: "one", Path: "/dev/a"}, spec.CephDisk{Host: "b", Path: "/dev/a"},
		spec.CephDisk{Host: "c", Path: "/dev/a"})
	cephtest.WithSite(t, config, func(s *cephtest.Site) {
		s.WantAlarm("ceph-too-few-hosts ceph: Ceph can keep only 1 of 3 replicas: host b has no OSD yet")
		s.Groups = "active+undersized+degraded+remapped+backfilling"
		s.Maps.Remapped = []client.ActingSet{{ID: "0.0", OSDs: []int{0}}}
		if data := s.Grow(2).Data; data.Replicas != 3 || data.MinReplicas != 1 || data.FailureDomain != "osd" {
			t.Errorf("while the replicas are created: %+v", data)
		}
		s.Groups = ""
		s.Maps.Remapped = nil
		s.Acts = append(s.Acts, "a new OSD map")
		if data := s.Converge().Data; data.MinReplicas != 2 || data.FailureDomain != "host" || !data.Clean {
			t.Errorf("afterwards: %+v", data)
		}
		s.Config = cephtest.WithDisks(config.Ceph.Disks...)
		s.Config.Ceph.Copies = 7
		if data := s.Converge().Data; data.Replicas != 3 || data.MinReplicas != 2 {
			t.Errorf("with more copies than hosts: %+v", data)
		}
		s.WantAlarm("ceph-too-few-hosts", "set copies: 3")
	})
}

// TestTwoCopies has a write wait for both copies. A pool of an earlier release that takes one alone is changed once
// all data has its copies, not while a disk is away: that would stop the site.
func TestTwoCopies(t *testing.T) {
	for copies, want := range map[int]int{1: 1, 2: 2, 3: 2, 4: 2, 5: 3} {
		if got := replication.MinSize(copies); got != want {
			t.Errorf("%d copies: a write needs %d, want %d", copies, got, want)
		}
	}
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Config = cephtest.ThreeDisks()
		s.Config.Ceph.Copies = 2
		s.Converge()
		if s.Pools[0].MinSize != 2 {
			t.Fatalf("pools %v", s.Pools)
		}
		s.Pools[0].MinSize = 1
		s.Groups = "active+undersized+degraded"
		s.Converge()
		if s.Pools[0].MinSize != 1 {
			t.Errorf("with a disk away: pools %v", s.Pools)
		}
		s.Groups = "active+clean+scrubbing"
		s.Converge()
		if s.Pools[0].MinSize != 2 {
			t.Errorf("with all copies: pools %v", s.Pools)
		}
	})
}

func addHardDisks(s *cephtest.Site, hosts ...string) {
	for _, host := range hosts {
		s.AddOSDs(host, "10.77.0.3", 1)
		s.SetClass(len(s.OSDs)-1, "hdd")
		s.SetWeight(len(s.OSDs)-1, 16*cephtest.Weight)
	}
}

func TestClasses(t *testing.T) {
	const mixed, ssd, hdd = "roost-1-per-host", "roost-1-per-host-ssd", "roost-1-per-host-hdd"
	cephtest.WithSite(t, threePools(), func(s *cephtest.Site) {
		s.Grow(2)
		addHardDisks(s, "b", "b", "c")
		s.WantRules(mixed)
		s.WantAlarm("ceph-classes-mixed", "hdd and ssd")
		s.Config.Ceph.DeviceClass = "ssd"
		s.Config.Ceph.PoolClasses = map[string]string{"a": "hdd"}
		s.WantRules(mixed, ssd)
		s.WantAlarm("ceph-class-blocked", "in class hdd, copies: 3 needs 3 hosts")
		addHardDisks(s, "d")
		s.Maps.Data = 5 * cephtest.TiB
		s.Maps.Stored = map[string]float64{"a": 5 * cephtest.TiB}
		s.WantRules(hdd, ssd)
		s.WantAlarm()
		if got := s.Options["osd_pool_default_crush_rule"]["value"]; got != fmt.Sprint(s.Pools[1].Rule) {
			t.Errorf("new pools get rule %s", got)
		}
		cache := &client.Cache{Client: &client.Client{Machine: s.World}, IsAdmin: func() bool { return true },
			Now: time.Now}
		c, err := cache.Status(s.T.Context())
		if err != nil {
			t.Fatal(err)
		}
		p := plan.Plan{Spec: s.Config.Ceph.Defaults(), Node: "one", Placement: s.Placement}
		if err := replication.CheckRemaining(p, c, c.OSDsOn("d")); !strings.Contains(fmt.Sprint(err), "in class hdd") {
			t.Errorf("without the third host with hard disks: %v", err)
		}
		s.Config.Ceph.PoolClasses = nil
		s.WantRules(hdd, ssd)
		s.WantAlarm("ceph-class-blocked", "80 % full")
		s.Config.Ceph.DeviceClass = ""
		s.WantRules(hdd, ssd)
		s.Config.Ceph.DeviceClass = spec.AnyClass
		s.WantRules(mixed)
	})
}

// TestClassGrows spreads a pool only over the hosts that have its class.
func TestClassGrows(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Config.Ceph.DeviceClass = "ssd"
		addHardDisks(s, "b", "c")
		s.WantRules("roost-by-disk-ssd")
		s.WantAlarm("ceph-not-redundant ceph: in class ssd")
		s.Grow(2)
		s.WantRules("roost-1-per-host-ssd")
	})
}
