package ceph

import (
	"errors"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/service/site/sitetest"
	"roost/appliance/spec"
)

// lostCephSite returns a site of three controllers and a worker with a disk, whose monitors are lost but for survivors.
func lostCephSite(t *testing.T, survivors ...string) *sitetest.Cluster {
	s := newCephSite(t, "a", "b", "c")
	s.Approve("w", "worker")
	s.Facts.Votes = s.Facts.Votes[:3]
	s.Facts.Config.Ceph.Disks = []spec.CephDisk{{Host: "w", Path: "/dev/a"}}
	for _, n := range s.Nodes {
		n.Database = false
	}
	for _, name := range survivors {
		s.Nodes[name].Database = true
	}
	s.Converge()
	s.Facts.Host("w").Monitor.HasOSDs = true
	return s
}

func TestRebuildRefusals(t *testing.T) {
	for want, change := range map[string]func(*sitetest.Cluster){
		"they have a quorum": func(s *sitetest.Cluster) { s.Facts.Host("a").Monitor.InQuorum = true },
		"not online: b":      func(s *sitetest.Cluster) { s.Facts.Host("b").Availability = api.Offline },
		"not online: w":      func(s *sitetest.Cluster) { s.Facts.Host("w").Availability = api.Offline },
		"enough of them":     func(s *sitetest.Cluster) { s.Facts.Host("b").Monitor = s.Facts.Host("a").Monitor },
		"has no Ceph":        func(s *sitetest.Cluster) { s.Facts.Config = &spec.Config{} },
		"roost host forget w --force": func(s *sitetest.Cluster) {
			s.Forget("w")
			s.Placement.Departures = []api.Departure{{Host: "w", Name: "w", KeepDisks: true}}
		},
		"on b has a database, but does not run": func(s *sitetest.Cluster) { s.Facts.Host("b").Monitor.Exists = true },
		"no host has a disk": func(s *sitetest.Cluster) {
			s.Facts.Host("w").Monitor.HasOSDs = false
			s.Facts.Host("a").Monitor = &api.MonitorStatus{}
		},
	} {
		s := lostCephSite(t, "a")
		change(s)
		if err := BeginRebuild(s.Placement, s.Facts, false); !api.Conflict.In(err) ||
			!strings.Contains(err.Error(), want) ||
			s.Placement.Rebuild != nil {
			t.Errorf("got %v, want %s", err, want)
		}
		mayForce := strings.Contains(want, "does not run") || strings.Contains(want, "no host has")
		if err := BeginRebuild(s.Placement, s.Facts, true); (err == nil) != mayForce {
			t.Errorf("%s, forced: %v", want, err)
		}
	}
}

// TestRebuildOnSpare refuses a rebuild that would wait for the disks of a lost machine.
func TestRebuildOnSpare(t *testing.T) {
	for survives, want := range map[bool]string{false: "ceph.disks.1.path=DISK", true: "ceph.disks.1.gone=true"} {
		s := lostCephSite(t)
		s.Facts.Host("w").Monitor.HasOSDs = survives
		s.Facts.Config.Ceph.Disks = append(s.Facts.Config.Ceph.Disks, spec.CephDisk{Host: "a", Path: "/dev/old"})
		s.Facts.Host("a").Monitor.UnreadableDisks = []string{"/dev/old"}
		refusal, ok := errors.AsType[*api.Problem](BeginRebuild(s.Placement, s.Facts, true))
		if !ok || !strings.HasSuffix(refusal.Hint, "roost site config set "+want) || s.Placement.Rebuild != nil {
			t.Fatalf("got %+v, want the advice to set %s", refusal, want)
		}
		s.Facts.Config.Ceph.Disks[1].Path = "/dev/new" // the host's report is older
		if err := BeginRebuild(s.Placement, s.Facts, true); err != nil {
			t.Errorf("with the new disk: %v", err)
		}
	}
}

// TestRebuildSource restores the monitor where the newest map is, and waits for every host at each stage.
func TestRebuildSource(t *testing.T) {
	for _, test := range []struct {
		name         string
		osds         map[string]int
		monitor      int // epoch of the survivor b
		host, source string
	}{
		{"current survivor", map[string]int{"a": 9, "w": 9}, 9, "b", api.FromMonitor},
		{"outdated survivor", map[string]int{"a": 9, "c": 9, "w": 9}, 8, "a", api.FromOSDs},
		{"newest map on a worker", map[string]int{"a": 8, "w": 9}, 0, "w", api.FromOSDs},
	} {
		s := lostCephSite(t, "b")
		if err := BeginRebuild(s.Placement, s.Facts, false); err != nil {
			t.Fatal(err)
		}
		for _, h := range s.Facts.Hosts {
			s.Decide()
			if s.Placement.Rebuild.State != api.Collecting {
				t.Fatalf("%s: did not wait for %s", test.name, h.Name)
			}
			h.Monitor.Rebuild = &api.RebuildStatus{ID: s.Placement.Rebuild.ID, OSDEpoch: test.osds[h.ID],
				Address: "10.0.0.9"}
		}
		s.Facts.Host("b").Monitor.Rebuild.MonitorEpoch = test.monitor
		s.Decide()
		if len(s.Placement.Monitors) != 1 || !s.Placement.Monitors.Has(test.host) ||
			s.Placement.Rebuild.Source != test.source ||
			s.Placement.Generation != s.Placement.Rebuild.ID {
			t.Fatalf("%s: monitors %v, rebuild %+v", test.name, s.Placement.Monitors, s.Placement.Rebuild)
		}
		s.Facts.Host(test.host).Monitor.Rebuild.Restored = true
		s.Decide()
		if (s.Placement.Rebuild == nil) != (test.host == "b") {
			t.Fatalf("%s: with the former database on b: %+v", test.name, s.Placement.Rebuild)
		}
		s.Facts.Host("b").Monitor.Exists = test.host == "b"
		s.Decide()
		s.MonitorMap = []string{test.host}
		s.Epoch = 1
		for name, n := range s.Nodes {
			n.Database = name == test.host
			n.Joined = name == test.host
			n.Placement = s.Placement
		}
		s.Want("a b c")
	}
}

// TestRebuildAfterMove gives the monitor the address that its host has now.
func TestRebuildAfterMove(t *testing.T) {
	s := lostCephSite(t)
	s.Placement.Managers.On("a").Address = "10.0.1.2"
	s.Placement.Rebuild = &api.Rebuild{ID: 5, State: api.Collecting}
	for _, h := range s.Facts.Hosts {
		h.Monitor.Rebuild = &api.RebuildStatus{ID: 5, OSDEpoch: 9}
	}
	s.Decide()
	if !strings.Contains(s.Placement.MonHost(), "10.0.1.2") {
		t.Errorf("monitors %v", s.Placement.Monitors)
	}
}

func TestRebuildStartsOver(t *testing.T) {
	s := lostCephSite(t)
	s.Placement.Rebuild = &api.Rebuild{ID: 5, State: api.Restoring, Source: api.FromOSDs}
	s.Placement.Monitors = s.Placement.Monitors[2:]
	s.Forget("c")
	s.Converge()
	if s.Placement.Rebuild.ID != 6 || s.Placement.Rebuild.State != api.Collecting {
		t.Errorf("rebuild %+v", s.Placement.Rebuild)
	}
}
