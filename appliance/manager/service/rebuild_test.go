package service

import (
	"errors"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// lostCephSite returns a site of three controllers and a worker with a disk, whose monitors are lost but for survivors.
func lostCephSite(t *testing.T, survivors ...string) *cephSite {
	s := newCephSite(t, "a", "b", "c")
	s.approve("w", "worker")
	s.f.votes = s.f.votes[:3]
	s.f.config.Ceph.Disks = []spec.CephDisk{{Host: "w", Path: "/dev/a"}}
	for _, n := range s.nodes {
		n.database = false
	}
	for _, name := range survivors {
		s.nodes[name].database = true
	}
	s.settle()
	s.f.host("w").Monitor.HasOSDs = true
	return s
}

func TestRebuildRefusals(t *testing.T) {
	for want, change := range map[string]func(*cephSite){
		"they have a quorum": func(s *cephSite) { s.f.host("a").Monitor.InQuorum = true },
		"not online: b":      func(s *cephSite) { s.f.host("b").Availability = api.Offline },
		"not online: w":      func(s *cephSite) { s.f.host("w").Availability = api.Offline },
		"enough of them":     func(s *cephSite) { s.f.host("b").Monitor = s.f.host("a").Monitor },
		"has no Ceph":        func(s *cephSite) { s.f.config = &spec.Config{} },
		"roost host forget w --force": func(s *cephSite) {
			s.forget("w")
			s.p.Departures = []api.Departure{{Host: "w", Name: "w", KeepDisks: true}}
		},
		"on b has a database, but does not run": func(s *cephSite) { s.f.host("b").Monitor.Exists = true },
		"no host has a disk": func(s *cephSite) {
			s.f.host("w").Monitor.HasOSDs, s.f.host("a").Monitor = false, &api.MonitorStatus{}
		},
	} {
		s := lostCephSite(t, "a")
		change(s)
		if err := beginRebuild(s.p, s.f, false); !api.Conflict.In(err) || !strings.Contains(err.Error(), want) ||
			s.p.Rebuild != nil {
			t.Errorf("got %v, want %s", err, want)
		}
		mayForce := strings.Contains(want, "does not run") || strings.Contains(want, "no host has")
		if err := beginRebuild(s.p, s.f, true); (err == nil) != mayForce {
			t.Errorf("%s, forced: %v", want, err)
		}
	}
}

// TestRebuildOnSpare refuses a rebuild that would wait for the disks of a lost machine.
func TestRebuildOnSpare(t *testing.T) {
	for survives, want := range map[bool]string{false: "ceph.disks.1.path=DISK", true: "ceph.disks.1.gone=true"} {
		s := lostCephSite(t)
		s.f.host("w").Monitor.HasOSDs = survives
		s.f.config.Ceph.Disks = append(s.f.config.Ceph.Disks, spec.CephDisk{Host: "a", Path: "/dev/old"})
		s.f.host("a").Monitor.UnreadableDisks = []string{"/dev/old"}
		refusal, ok := errors.AsType[*api.Problem](beginRebuild(s.p, s.f, true))
		if !ok || !strings.HasSuffix(refusal.Hint, "roost site config set "+want) || s.p.Rebuild != nil {
			t.Fatalf("got %+v, want the advice to set %s", refusal, want)
		}
		s.f.config.Ceph.Disks[1].Path = "/dev/new" // the host's report is older
		if err := beginRebuild(s.p, s.f, true); err != nil {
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
		if err := beginRebuild(s.p, s.f, false); err != nil {
			t.Fatal(err)
		}
		for _, h := range s.f.hosts {
			if s.decide(); s.p.Rebuild.State != api.Collecting {
				t.Fatalf("%s: did not wait for %s", test.name, h.Name)
			}
			h.Monitor.Rebuild = &api.RebuildStatus{ID: s.p.Rebuild.ID, OSDEpoch: test.osds[h.ID], Address: "10.0.0.9"}
		}
		s.f.host("b").Monitor.Rebuild.MonitorEpoch = test.monitor
		if s.decide(); len(s.p.Monitors) != 1 || !s.p.Monitors.Has(test.host) || s.p.Rebuild.Source != test.source ||
			s.p.Generation != s.p.Rebuild.ID {
			t.Fatalf("%s: monitors %v, rebuild %+v", test.name, s.p.Monitors, s.p.Rebuild)
		}
		s.f.host(test.host).Monitor.Rebuild.Restored = true
		if s.decide(); (s.p.Rebuild == nil) != (test.host == "b") {
			t.Fatalf("%s: with the former database on b: %+v", test.name, s.p.Rebuild)
		}
		s.f.host("b").Monitor.Exists = test.host == "b"
		s.decide()
		s.names, s.epoch = []string{test.host}, 1
		for name, n := range s.nodes {
			n.database, n.joined, n.placement = name == test.host, name == test.host, s.p
		}
		s.want("a b c")
	}
}

// TestRebuildAfterMove gives the monitor the address that its host has now.
func TestRebuildAfterMove(t *testing.T) {
	s := lostCephSite(t)
	s.p.Managers.On("a").Address, s.p.Rebuild = "10.0.1.2", &api.Rebuild{ID: 5, State: api.Collecting}
	for _, h := range s.f.hosts {
		h.Monitor.Rebuild = &api.RebuildStatus{ID: 5, OSDEpoch: 9}
	}
	if s.decide(); !strings.Contains(s.p.MonHost(), "10.0.1.2") {
		t.Errorf("monitors %v", s.p.Monitors)
	}
}

func TestRebuildStartsOver(t *testing.T) {
	s := lostCephSite(t)
	s.p.Rebuild, s.p.Monitors = &api.Rebuild{ID: 5, State: api.Restoring, Source: api.FromOSDs}, s.p.Monitors[2:]
	s.forget("c")
	if s.settle(); s.p.Rebuild.ID != 6 || s.p.Rebuild.State != api.Collecting {
		t.Errorf("rebuild %+v", s.p.Rebuild)
	}
}
