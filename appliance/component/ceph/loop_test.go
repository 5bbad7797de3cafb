package ceph

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
)

// site is the host "one" with its steps and its loop, in a world with other hosts' OSDs.
type site struct {
	*world
	h         *Agent
	config    *spec.Config
	placement *api.Placement
}

// withCoordinator runs a test on a cluster that was brought up with a configuration.
func withCoordinator(t *testing.T, config *spec.Config, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{world: newWorld(t), config: config, placement: placedOn("id-one")()}
		s.reboot()
		if err := s.ensure(s.h, config); err != nil {
			t.Fatal(err)
		}
		test(s)
	})
}

// reboot starts a new daemon.
func (s *site) reboot() {
	s.h, s.left = s.host(), -1
	s.h.Placement = func() *api.Placement { return s.placement }
}

// run runs the steps and then the loop for two minutes, and returns the report and the error of the steps.
func (s *site) run() (status api.ServiceStatus, err error) {
	time.Sleep(time.Minute) // the cached status expires
	_ = s.ensure(s.h, s.config)
	ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
	defer cancel()
	var loop sync.WaitGroup
	loop.Go(func() { _ = s.h.Run(ctx) })
	loop.Wait()
	err = s.ensure(s.h, s.config)
	s.h.Report(s.config, &status)
	return status, err
}

// settle is run for a site whose steps must succeed.
func (s *site) settle() api.ServiceStatus {
	s.t.Helper()
	status, err := s.run()
	if err != nil {
		s.t.Fatal(err)
	}
	return status
}

// depart publishes a placement with these departures.
func (s *site) depart(list ...api.Departure) {
	s.placement = s.placement.Clone()
	s.placement.Revision++
	s.placement.Departures = list
}

func (s *site) alarms() string {
	f := &component.Faults{Host: "host/1", Node: "one", Now: time.Now()}
	s.runCheck(s.h, "ceph", s.config, f)
	s.runCheck(s.h, "ceph-disks", s.config, f)
	return componenttest.Lines(s.t, f.Conditions())
}

func (s *site) wantAlarm(parts ...string) {
	s.t.Helper()
	got := s.alarms()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			s.t.Errorf("no %q among the alarms %q", part, got)
		}
	}
	if len(parts) == 0 && got != "" {
		s.t.Errorf("alarms %q", got)
	}
}

// grow adds hosts b, c and so on with one OSD each.
func (s *site) grow(hosts int) api.ServiceStatus {
	for i := range hosts {
		s.addOSDs(string(rune('b'+i)), fmt.Sprintf("10.77.0.%d", 3+i), 1)
	}
	return s.settle()
}

// idOf returns the ID of the OSD on a disk.
func (s *site) idOf(path string) (id int) {
	found, err := s.inspectDisk(path)
	if err != nil || found.osd == nil {
		s.t.Fatalf("disk %s has %v: %v", path, found, err)
	}
	fmt.Sscan(found.osd.meta["whoami"], &id)
	return id
}

func (s *site) rules() (list []int) {
	for _, p := range s.pools {
		list = append(list, p.Rule)
	}
	return list
}

func threePools() *spec.Config {
	c := three()
	c.Ceph.Pools = []string{"a", "b", "c"}
	return c
}

// TestGrow moves one pool at a time, also those of others, but none with a rule of an operator.
func TestGrow(t *testing.T) {
	withCoordinator(t, threePools(), func(s *site) {
		s.maps.rules = []rule{{1, "own"}}
		s.pools = append(s.pools, pool{Name: ".mgr", Size: 3, MinSize: 2},
			pool{Name: "x", Rule: 1, Size: 3, MinSize: 2})
		if data := s.settle().Data; data.FailureDomain != "osd" || data.ReplicasPerHost != 3 || data.OSDs != 3 {
			t.Errorf("on one host: %+v", data)
		}
		s.wantAlarm()
		s.maps.data = 0.9 * (1 << 40)
		if data := s.grow(2).Data; !strings.Contains(data.Waiting, "host b would be more than 80 % full") {
			t.Errorf("with small hosts: %+v", data)
		}
		s.wantAlarm("ceph-not-redundant", "add disks to it")
		s.maps.data, s.groups = 1<<30, "active+remapped+backfilling"
		if status := s.settle(); !slices.Equal(s.rules(), []int{0, 0, 0, 0, 1}) || len(status.Operations) != 1 {
			t.Errorf("while data moves: rules %v, %+v", s.rules(), status.Operations)
		}
		s.groups = ""
		status := s.settle()
		if data := status.Data; !slices.Equal(s.rules(), []int{2, 2, 2, 2, 1}) || data.FailureDomain != "host" ||
			data.ReplicasPerHost != 1 || !data.Clean || len(status.Operations) > 0 {
			t.Errorf("rules %v, %+v, %+v", s.rules(), data, status.Operations)
		}
		for option, want := range map[string]string{
			"osd_pool_default_crush_rule": "2", "mon_osd_down_out_subtree_limit": "host",
		} {
			if got := s.options[option]["value"]; got != want {
				t.Errorf("%s is %s", option, got)
			}
		}
		s.wantAlarm()
		done := len(s.acts)
		if again := s.settle(); len(s.acts) > done || fmt.Sprint(*again.Data) != fmt.Sprint(*status.Data) {
			t.Errorf("when idle: did %q, and reported %+v", s.acts[done:], again.Data)
		}
		s.setUp("c", 0)
		s.settle()
		s.wantAlarm("ceph-host-down ceph: all OSDs are down on c")
	})
}

// TestRemappedReplicas counts where the replicas are. With a host down, a placement group can stay remapped for ever.
func TestRemappedReplicas(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.grow(2) // OSDs 0 to 2 are on the first host
		s.groups = "active+clean+remapped"
		for want, osds := range map[int][]int{1: {0, 3, 4}, 2: {0, 1, 3}, 3: {4}} {
			s.maps.remapped = []actingSet{{"0.1f", osds}, {"7.0", []int{0, 1, 2}}} // there is no pool 7
			s.acts = append(s.acts, "a new OSD map")
			if data := s.settle().Data; data.ReplicasPerHost != want || data.Clean {
				t.Errorf("with replicas on the OSDs %v: %+v", osds, data)
			}
		}
	})
}

// TestLaterHosts starts a site with the disks of hosts that are approved later.
func TestLaterHosts(t *testing.T) {
	config := withDisks(spec.CephDisk{Host: "one", Path: "/dev/a"}, spec.CephDisk{Host: "b", Path: "/dev/a"},
		spec.CephDisk{Host: "c", Path: "/dev/a"})
	withCoordinator(t, config, func(s *site) {
		s.wantAlarm("ceph-too-few-hosts ceph: Ceph can keep only 1 of 3 replicas: host b has no OSD yet")
		s.groups, s.maps.remapped = "active+undersized+degraded+remapped+backfilling", []actingSet{{"0.0", []int{0}}}
		if data := s.grow(2).Data; data.Replicas != 3 || data.MinReplicas != 1 || data.FailureDomain != "osd" {
			t.Errorf("while the replicas are created: %+v", data)
		}
		s.groups, s.maps.remapped, s.acts = "", nil, append(s.acts, "a new OSD map")
		if data := s.settle().Data; data.MinReplicas != 2 || data.FailureDomain != "host" || !data.Clean {
			t.Errorf("afterwards: %+v", data)
		}
		s.config = withDisks(config.Ceph.Disks...)
		s.config.Ceph.Copies = 7
		if data := s.settle().Data; data.Replicas != 3 || data.MinReplicas != 2 {
			t.Errorf("with more copies than hosts: %+v", data)
		}
		s.wantAlarm("ceph-too-few-hosts", "set copies: 3")
	})
}

// TestReplacedCoordinator has a controller return that still has its old placement and configuration.
func TestReplacedCoordinator(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.depart()
		s.placement.Clustered = true
		old := s.placement
		s.depart()
		s.settle()
		s.placement, s.config = old, three()
		s.config.Ceph.Copies = 1
		done := len(s.acts)
		if _, err := s.run(); !strings.Contains(fmt.Sprint(err), "another controller") || len(s.acts) > done {
			t.Errorf("%v, and it did %q", err, s.acts[done:])
		}
		s.h.EpochOf = func(*api.Placement) int64 { return 2 } // the site continues from this controller's store
		if s.settle(); s.pools[0].Size != 1 {
			t.Errorf("in a new epoch: pools %v", s.pools)
		}
	})
}

func leaving(disks ...spec.CephDisk) *spec.Config {
	return withDisks(append([]spec.CephDisk{{Path: "/dev/a", Leave: true}, {Path: "/dev/b"}, {Path: "/dev/c"}},
		disks...)...)
}

func TestRetire(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		id, fourth := s.idOf("/dev/a"), spec.CephDisk{Path: "/dev/d"}
		s.setWeight(id, 12345)
		s.config = leaving()
		if ops := s.settle().Operations; len(ops) != 1 || ops[0].Blocker == "" || s.weightOf(id) == 0 {
			t.Errorf("without another disk: %+v, weight %d", ops, s.weightOf(id))
		}
		s.wantAlarm("ceph-retire-blocked host/1/disk/a", "or set copies: 2")
		s.config = leaving(fourth)
		if ops := s.settle().Operations; len(ops) != 1 || ops[0].Blocker != "" || s.weightOf(id) != 0 ||
			len(s.osds) != 4 {
			t.Errorf("while the data moves: %+v, weight %d, OSDs %v", ops, s.weightOf(id), s.osds)
		}
		s.config = withDisks(append(three().Ceph.Disks, fourth)...)
		if ops := s.settle().Operations; len(ops) > 0 || s.weightOf(id) != 12345 {
			t.Errorf("canceled: %+v, weight %d", ops, s.weightOf(id))
		}
		s.config, s.maps.safe = leaving(fourth), true
		s.config.Ceph.Disks[0].Wipe = true
		if status := s.settle(); len(status.Operations) > 0 || status.Data.OSDs != 3 || len(s.osds) != 3 {
			t.Errorf("retired: %+v, OSDs %v", status, s.osds)
		}
		s.wantAlarm()
		s.restart()
		s.reboot()
		if s.settle(); len(s.osds) != 3 {
			t.Errorf("after a restart: OSDs %v", s.osds)
		}
	})
}

// TestPurgedDiskReturns has a host come back with a disk whose OSD was purged in the meantime.
func TestPurgedDiskReturns(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		id, before := s.idOf("/dev/a"), slices.Clone(s.disks["/dev/a"])
		s.osds = slices.DeleteFunc(s.osds, func(m member) bool { return m.ID == id })
		s.restart()
		s.reboot()
		if _, err := s.run(); !strings.Contains(fmt.Sprint(err), "set wipe: true to reuse the disk") {
			t.Errorf("got %v", err)
		}
		s.wantAlarm("ceph-disk-refused host/1/disk/a")
		s.config, s.groups = three(), "incomplete"
		s.config.Ceph.Disks[0].Wipe = true
		if _, err := s.run(); !strings.Contains(fmt.Sprint(err), "may have the only copy") ||
			!bytes.Equal(before, s.disks["/dev/a"]) {
			t.Errorf("while data is missing: %v", err)
		}
		s.groups = ""
		if s.settle(); len(s.osds) != 3 || bytes.Equal(before, s.disks["/dev/a"]) {
			t.Errorf("with wipe: OSDs %v", s.osds)
		}
	})
}

// TestGoneElsewhere marks a disk as gone that was moved to another host, and one that failed before a reinstallation.
func TestGoneElsewhere(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		moved := s.idOf("/dev/a")
		s.place(moved, "b")
		delete(s.disks, "/dev/a")
		s.config = three()
		s.config.Ceph.Disks[0].Gone = true
		if status := s.settle(); len(s.osds) != 3 || status.Data.OSDs != 2 {
			t.Errorf("moved: OSDs %v, %+v", s.osds, status.Data)
		}
		s.markDown(fmt.Sprintf("ceph-osd@%d.service", s.idOf("/dev/b")))
		delete(s.disks, "/dev/b")
		if err := os.Remove(filepath.Join(s.root, keyDir, recordsFile)); err != nil {
			t.Fatal(err)
		}
		s.restart()
		s.reboot()
		if _, err := s.run(); err == nil || len(s.osds) != 3 {
			t.Errorf("with a missing disk: %v, OSDs %v", err, s.osds)
		}
		s.wantAlarm("no configured disk has OSD")
		s.config.Ceph.Disks[1].Gone = true
		if s.settle(); len(s.osds) != 2 || s.hostOf(moved) != "b" {
			t.Errorf("reinstalled: OSDs %v", s.osds)
		}
	})
}

func departureOf(host string, state api.State, addresses ...string) api.Departure {
	return api.Departure{Host: "id-" + host, Name: host, State: state, Addresses: addresses}
}

func TestDrain(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.grow(2)
		s.depart(departureOf("b", api.Draining, "10.77.0.3"))
		if ops := s.settle().Operations; len(ops) != 1 || !strings.Contains(ops[0].Blocker, "set copies: 2") ||
			s.weightOf(3) == 0 {
			t.Errorf("with too few hosts: %+v", ops)
		}
		s.addOSDs("d", "10.77.0.5", 1)
		if status := s.settle(); s.weightOf(3) != 0 || len(status.Data.Drained) > 0 || len(s.maps.ranges) > 0 {
			t.Errorf("while the data moves: %+v, blocklist %v", status.Data, s.maps.ranges)
		}
		s.maps.safe = true
		if data := s.settle().Data; !slices.Equal(data.Drained, []string{"id-b"}) {
			t.Errorf("drained: %+v", data)
		}
		s.depart()
		s.reboot()
		if data := s.settle().Data; s.weightOf(3) != testWeight || len(data.Drained) > 0 {
			t.Errorf("canceled: weight %d, %+v", s.weightOf(3), data)
		}
	})
}

func TestBlocklist(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.grow(2)
		for _, own := range []string{"10.77.0.9/32", "10.77.1.3/32"} { // of an operator
			if err := s.changeRange("add", own); err != nil {
				t.Fatal(err)
			}
		}
		old := s.placement
		s.depart(departureOf("b", api.Blocklisting, "10.77.0.3", "fd00::3", "10.77.1.3"))
		s.maps.behind = true
		if data := s.settle().Data; len(data.Blocklisted) > 0 || len(s.maps.ranges) != 4 {
			t.Errorf("before the OSDs have it: %+v, blocklist %v", data, s.maps.ranges)
		}
		s.maps.behind = false
		if data := s.settle().Data; !slices.Equal(data.Blocklisted, []string{"id-b"}) {
			t.Errorf("afterwards: %+v", data)
		}
		delete(s.maps.ranges, "cidr:10.77.0.3:0/32")
		if s.settle(); len(s.maps.ranges) != 4 {
			t.Errorf("an entry was not restored: %v", s.maps.ranges)
		}
		short := time.Now().Add(time.Hour).Format(stampLayout)
		s.maps.ranges["cidr:10.77.0.3:0/32"] = short
		if s.settle(); s.maps.ranges["cidr:10.77.0.3:0/32"] <= short {
			t.Errorf("an entry was not extended: %v", s.maps.ranges)
		}
		old, s.placement = s.placement, old
		if s.settle(); len(s.maps.ranges) != 4 {
			t.Errorf("a replaced coordinator left %v", s.maps.ranges)
		}
		s.placement = old
		s.depart(departureOf("b", api.Removed, "fd00::3"))
		want := []string{"cidr:10.77.0.9:0/32", "cidr:10.77.1.3:0/32", "cidr:[fd00::3]:0/128"}
		if s.settle(); !slices.Equal(sorted(s.maps.ranges), want) {
			t.Errorf("with addresses in use again: %v", s.maps.ranges)
		}
	})
}

func TestLostLogMessage(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.maps.health = map[string]any{"SLOW_OPS": map[string]any{"severity": "HEALTH_WARN"}}
		for _, test := range []struct {
			operation string
			restarts  int
		}{
			{`{"description": "osd_failure(failed timeout osd.1)", "age": 400}`, 0},
			{`{"description": "log(1 entries from seq 7)", "age": 31.5}`, 0},
			{`{"description": "log(1 entries from seq 7)", "age": 61.5}`, 1}, // and no further one
		} {
			s.monitorOps = test.operation
			before := len(s.acts)
			s.settle()
			if n := strings.Count(strings.Join(s.acts[before:], "\n"), "start ceph-mon@"); n != test.restarts {
				t.Errorf("%d restarts for %s, want %d", n, test.operation, test.restarts)
			}
		}
	})
}

// TestBlocklistAfterRebuild lifts an entry that is older than the monitors' database.
func TestBlocklistAfterRebuild(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.depart(departureOf("b", api.Removed, "10.77.0.3"))
		s.settle()
		s.maps.ledger = ""
		s.reboot()
		s.settle()
		s.depart(departureOf("b", api.Removed))
		if s.settle(); len(s.maps.ranges) > 0 {
			t.Errorf("with the address in use again: %v", s.maps.ranges)
		}
	})
}

func TestRemoveHost(t *testing.T) {
	removing := departureOf("b", api.Removing, "10.77.0.3")
	for name, test := range map[string]struct {
		change  func(*site, *api.Departure)
		osds    int
		blocker string
	}{
		"dead":    {func(s *site, _ *api.Departure) { s.setUp("b", 0) }, 4, ""},
		"running": {func(*site, *api.Departure) {}, 4, ""},
		"running with the last copy": {
			func(s *site, _ *api.Departure) { s.maps.needed = true }, 5, "still running",
		},
		"dead with the last copy": {
			func(s *site, _ *api.Departure) { s.setUp("b", 0); s.groups = "down" }, 5, "ceph osd purge 3",
		},
		"running at another address": {
			func(_ *site, d *api.Departure) { d.Addresses = nil }, 5, "power that host off",
		},
		"replaced":   {func(s *site, d *api.Departure) { s.setUp("b", 0); d.Replaced = true }, 5, ""},
		"moved disk": {func(s *site, _ *api.Departure) { s.setUp("b", 0); s.place(3, "c") }, 5, ""},
	} {
		t.Run(name, func(t *testing.T) {
			withCoordinator(t, three(), func(s *site) {
				s.grow(2)
				d := removing
				test.change(s, &d)
				s.depart(d)
				status := s.settle()
				blocked := test.blocker != ""
				if len(s.osds) != test.osds || blocked == slices.Contains(status.Data.Removed, "id-b") ||
					!strings.Contains(fmt.Sprint(status.Operations), test.blocker) ||
					slices.Contains(s.maps.buckets, "b") != (blocked || d.Replaced) {
					t.Errorf("OSDs %v, buckets %v, %+v, %+v", s.osds, s.maps.buckets, status.Data, status.Operations)
				}
				if test.osds == 4 {
					s.wantAlarm("ceph-too-few-hosts", "add a host with disks, or set copies: 2")
				}
			})
		})
	}
}

// TestKeepDisks leaves the OSDs of a host that is to be reinstalled.
func TestKeepDisks(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.grow(2)
		s.setUp("b", 0)
		d := departureOf("b", api.Removing, "10.77.0.3")
		d.KeepDisks, s.osds[3].State = true, []string{"noup"}
		s.depart(d)
		if s.settle(); len(s.osds) != 5 || len(s.osds[3].State) > 0 || len(s.maps.ranges) != 1 {
			t.Errorf("OSDs %v, blocklist %v", s.osds, s.maps.ranges)
		}
	})
}

// TestRemoveReinstalledHost keeps the OSDs of a forgotten host down, although its predecessor had kept them.
func TestRemoveReinstalledHost(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.grow(2)
		s.depart(api.Departure{Host: "former", Name: "b", State: api.Removed, KeepDisks: true, Replaced: true},
			departureOf("b", api.Removing, "10.77.0.3"))
		if s.settle(); len(s.osds) != 4 || strings.Contains(fmt.Sprint(s.acts), "unset-group") {
			t.Errorf("OSDs %v after %q", s.osds, s.acts)
		}
	})
}

// TestLoopCrash kills the daemon before each action of a growth, a retirement and a removal.
func TestLoopCrash(t *testing.T) {
	for n, done := 0, false; !done; n++ {
		withCoordinator(t, three(), func(s *site) {
			for i, host := range []string{"b", "c", "d"} {
				s.addOSDs(host, fmt.Sprintf("10.77.0.%d", 3+i), 1)
			}
			s.config, s.maps.safe, s.left = leaving(), true, n
			s.depart(departureOf("d", api.Removing, "10.77.0.5"))
			_, _ = s.run()
			done = s.left > 0
			s.reboot()
			status := s.settle()
			if len(s.osds) != 4 || len(s.maps.rules) != 1 || status.Data.ReplicasPerHost != 1 ||
				len(status.Data.Removed) != 1 || len(status.Operations) > 0 {
				t.Fatalf("died before action %d: OSDs %v, rules %v, %+v", n, s.osds, s.maps.rules, status)
			}
		})
	}
}

// TestCoordinatorAlarms has only the coordinator report the state of the cluster.
func TestCoordinatorAlarms(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.placement = s.placement.Clone()
		s.placement.Managers = append(s.placement.Managers, api.Instance{Host: "id-b", Name: "b", State: api.Joined})
		s.maps.health = map[string]any{"MON_CLOCK_SKEW": map[string]any{
			"summary": map[string]string{"message": "clock skew detected on mon.b"}}}
		s.settle()
		s.wantAlarm("ceph-no-standby ceph: the manager has no standby",
			"ceph-clock-skew ceph: clock skew detected on mon.b")
		s.placement = s.placement.Clone()
		s.placement.Active = "id-b"
		if data := s.settle().Data; data.Replicas > 0 || data.OSDs != 3 {
			t.Errorf("after a switchover: %+v", data)
		}
		s.wantAlarm()
	})
}

func FuzzParseAddress(f *testing.F) {
	for _, text := range []string{"v2:10.0.0.2:6800/17", "cidr:[fd00::2]:0/128", "-", ""} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if address, suffix := parseAddress(text); address.IsValid() && !strings.HasSuffix(text, suffix) {
			t.Errorf("%q has the address %v and the suffix %q", text, address, suffix)
		}
	})
}
