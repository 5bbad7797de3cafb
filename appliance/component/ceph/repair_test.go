package ceph

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
)

func (w *world) AwaitsRestart(ctx context.Context, unit string) (bool, error) {
	state, err := w.UnitState(ctx, unit)
	return state == "activating", err
}

func (w *world) Restarts(ctx context.Context, unit string) (int, error) {
	if waits, _ := w.AwaitsRestart(ctx, unit); waits {
		return 5, nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.restarts[unit], nil
}

func (w *world) ResetRestarts(_ context.Context, unit string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.restarts, unit)
	return nil
}

// damage makes the OSD of a disk fail at each start, and returns its unit. Its label stays readable.
func (s *site) damage(path string) (unit string) {
	o := &osd{ID: s.idOf(path)}
	unit, s.damaged = o.unit().Name, memberOf(s.osds, o).UUID
	s.units[unit], s.groups = "activating", "active+undersized+degraded"
	s.markDown(unit)
	return unit
}

func (s *site) order(action, osd string) {
	s.depart()
	s.placement.Repair = &api.CephRepair{ID: s.placement.Revision, Action: action, Host: "id-one", OSD: osd,
		Until: time.Now().Add(api.CephRepairPeriod)}
}

// wantRepair runs a repair, which must succeed if refusal is empty.
func (s *site) wantRepair(action, osd, refusal string) {
	s.t.Helper()
	s.order(action, osd)
	status, _ := s.run()
	if r := status.CephRepair; !r.Ends(s.placement.Repair) || !strings.Contains(r.Error, refusal) ||
		refusal == "" && r.Error != "" {
		s.t.Errorf("%s %s has the result %+v, want %q", action, osd, r, refusal)
	}
}

// starts runs the steps and the loop, and counts the starts of a unit.
func (s *site) starts(unit string) int {
	before := len(s.acts)
	_, _ = s.run()
	return strings.Count(fmt.Sprint(s.acts[before:]), "start "+unit)
}

func TestBrokenOSDBlocksNoDaemon(t *testing.T) {
	for _, stalled := range []bool{false, true} {
		withCoordinator(t, all(), func(s *site) {
			s.damage("/dev/b")
			s.restart()
			s.reboot()
			if stalled {
				s.stalled = "/dev/b"
			}
			agent := &component.Agent{Image: []string{name}, Now: time.Now, Log: slog.New(slog.DiscardHandler)}
			err := agent.Ensure(s.t.Context(), s.h, s.config)
			if !strings.Contains(fmt.Sprint(err), "/dev/b") || !agent.Serves(name) ||
				s.units[gatewayUnit] != "active" || s.units["ceph-mds@one.service"] != "active" {
				t.Errorf("stalled %v: %v; serving %v, units %v", stalled, err, agent.Serves(name), s.units)
			}
			s.wantAlarm("ceph-disk-down host/1/disk/b")
		})
	}
}

func TestRecreateOSD(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		name, before := osdName(s.idOf("/dev/b")), slices.Clone(s.disks["/dev/b"])
		s.wantRepair(api.RecreateOSD, name, "it is up")
		s.wantRepair(api.RecreateOSD, "/dev/d", "no such OSD")
		unit := s.damage("/dev/b")
		s.groups = "down"
		s.wantRepair(api.RecreateOSD, name, "may have the only copy")
		s.groups = "active+undersized+degraded"
		s.order(api.RecreateOSD, name)
		time.Sleep(api.CephRepairPeriod)
		if _, _ = s.run(); !bytes.Equal(before, s.disks["/dev/b"]) || s.units[unit] != "activating" {
			t.Fatalf("refused and expired repairs did %q", s.acts)
		}
		s.wantRepair(api.RecreateOSD, name, "")
		if s.settle(); len(s.osds) != 3 || strings.Contains(fmt.Sprint(s.osds), s.damaged) {
			t.Errorf("OSDs %v", s.osds)
		}
	})
}

// TestRecreateCrash kills the daemon before each action of a repair.
func TestRecreateCrash(t *testing.T) {
	for n, done := 0, false; !done; n++ {
		withCoordinator(t, three(), func(s *site) {
			s.damage("/dev/b")
			s.order(api.RecreateOSD, "/dev/b")
			s.left = n
			done = s.h.Repair(s.t.Context(), s.config, s.placement.Repair) == nil
			s.reboot()
			if s.settle(); len(s.osds) != 3 || strings.Contains(fmt.Sprint(s.osds), s.damaged) || n > 20 {
				s.t.Fatalf("died before action %d: OSDs %v", n, s.osds)
			}
		})
	}
}

func TestResetMonitor(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		s.wantRepair(api.ResetMonitor, "", "the only one")
		for _, name := range []string{"b", "c"} {
			s.placement.Monitors = append(s.placement.Monitors,
				api.Instance{Host: "id-" + name, Name: name, Address: "10.77.0.3", State: api.Joined})
		}
		s.wantRepair(api.ResetMonitor, "", "needs no repair")
		s.maps.quorum, s.peers.quorum = []string{"b", "c"}, true
		s.wantRepair(api.ResetMonitor, "", "")
		if _, err := os.Stat(filepath.Join(s.root, monitorDir("one")+".damaged")); err != nil ||
			!slices.Contains(s.acts, "run "+taskJoin+".service") {
			t.Errorf("%v after %q", err, s.acts)
		}
	})
}

func TestPrune(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		dirs := []string{"crash/posted", "mon/ceph-one.removed", "mon/ceph-one.before-rebuild-7"}
		for day := 10; day < 25; day++ {
			dirs = append(dirs, fmt.Sprintf("crash/2026-01-%dT10:00:00.123456Z_%s", day, fsid))
		}
		for _, dir := range dirs {
			if err := os.MkdirAll(filepath.Join(s.root, dataDir, dir), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		remaining := func() []string {
			list, _ := filepath.Glob(filepath.Join(s.root, dataDir, "*/*"))
			return list
		}
		if s.settle(); len(remaining()) != 4+keptCrashDumps || !strings.Contains(remaining()[0], "01-15T") {
			t.Errorf("without a request, %q remain", remaining())
		}
		if s.wantRepair(api.PruneCeph, "", ""); len(remaining()) != 2 || s.ownMap() == nil {
			t.Errorf("%q remain", remaining())
		}
	})
}

func TestFlappingOSD(t *testing.T) {
	withCoordinator(t, three(), func(s *site) {
		unit := s.damage("/dev/b")
		if n := s.starts(unit); n > 0 {
			t.Errorf("the back-off was reset %d times", n)
		}
		s.wantAlarm("ceph-disk-down", "keeps failing")
		if s.groups = "undersized+degraded+peered"; s.starts(unit) == 0 {
			t.Error("the OSD waits although data is unavailable")
		}
		s.groups, s.damaged = "", ""
		s.wantRepair(api.RestartOSD, "/dev/b", "")
		s.restarts = map[string]int{unit: 4}
		if s.settle(); s.restarts[unit] == 0 {
			t.Error("the failures are discarded after minutes")
		}
		time.Sleep(backoffReset)
		if s.settle(); s.restarts[unit] > 0 {
			t.Error("the failures still count after a day")
		}
	})
}

func TestBackoffEnds(t *testing.T) {
	// One observation in 40 s: d no disk, q no quorum, o an outage, s new settings, r an outage after another crash.
	// X is a start.
	for seen, want := range map[string]string{
		".....": ".....", ".q..q.": "..X..X", "d.d..": ".X...", "oooooo": "..X..X", ".ss": ".X.", "qdd.": "...X",
		"...rrr": ".....X",
	} {
		w, now, got := &backoff{}, time.Now(), ""
		for _, c := range seen {
			now = now.Add(40 * time.Second)
			observed := circumstances{fmt.Sprint(c == 's'), c != 'd', c != 'q', c == 'o' || c == 'r', 0}
			if c == 'r' {
				observed.restarts = 1
			}
			ends := w.ends(observed, now)
			got += map[bool]string{false: ".", true: "X"}[ends]
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", seen, got, want)
		}
	}
}
