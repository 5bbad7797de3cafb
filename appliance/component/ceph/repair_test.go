package ceph_test

import (
	"bytes"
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
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/units"
)

func TestBrokenOSDBlocksNoDaemon(t *testing.T) {
	for _, stalled := range []bool{false, true} {
		cephtest.WithSite(t, cephtest.AllServices(), func(s *cephtest.Site) {
			s.Damage("/dev/b")
			s.PowerCut()
			s.Reboot()
			if stalled {
				s.Stalled = "/dev/b"
			}
			agent := &component.Agent{Image: []string{api.Ceph}, Now: time.Now, Log: slog.New(slog.DiscardHandler)}
			err := agent.Ensure(s.T.Context(), s.Agent, s.Config)
			if !strings.Contains(fmt.Sprint(err), "/dev/b") || !agent.Serves(api.Ceph) ||
				s.Units[cephtest.GatewayUnit] != "active" || s.Units["ceph-mds@one.service"] != "active" {
				t.Errorf("stalled %v: %v; serving %v, units %v", stalled, err, agent.Serves(api.Ceph), s.Units)
			}
			s.WantAlarm("ceph-disk-down host/1/disk/b")
		})
	}
}

func TestRecreateOSD(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		name := client.OSDName(s.IdOf("/dev/b"))
		before := slices.Clone(s.Disks["/dev/b"])
		s.WantRepair(api.RecreateOSD, name, "it is up")
		s.WantRepair(api.RecreateOSD, "/dev/d", "no such OSD")
		unit := s.Damage("/dev/b")
		s.Groups = "down"
		s.WantRepair(api.RecreateOSD, name, "may have the only copy")
		s.Groups = "active+undersized+degraded"
		s.Order(api.RecreateOSD, name)
		time.Sleep(api.CephRepairPeriod)
		if _, _ = s.RunAgent(); !bytes.Equal(before, s.Disks["/dev/b"]) || s.Units[unit] != "activating" {
			t.Fatalf("refused and expired repairs did %q", s.Acts)
		}
		s.WantRepair(api.RecreateOSD, name, "")
		s.Converge()
		if len(s.OSDs) != 3 || strings.Contains(fmt.Sprint(s.OSDs), s.Damaged) {
			t.Errorf("OSDs %v", s.OSDs)
		}
	})
}

// TestRecreateCrash kills the daemon before each action of a repair.
func TestRecreateCrash(t *testing.T) {
	for n, done := 0, false; !done; n++ {
		cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
			s.Damage("/dev/b")
			s.Order(api.RecreateOSD, "/dev/b")
			s.Left = n
			done = s.Agent.Repair(s.T.Context(), s.Config, s.Placement.Repair) == nil
			s.Reboot()
			s.Converge()
			if len(s.OSDs) != 3 || strings.Contains(fmt.Sprint(s.OSDs), s.Damaged) || n > 20 {
				s.T.Fatalf("died before action %d: OSDs %v", n, s.OSDs)
			}
		})
	}
}

func TestResetMonitor(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.WantRepair(api.ResetMonitor, "", "the only one")
		for _, name := range []string{"b", "c"} {
			s.Placement.Monitors = append(s.Placement.Monitors,
				api.Instance{Host: "id-" + name, Name: name, Address: "10.77.0.3", State: api.Joined})
		}
		s.WantRepair(api.ResetMonitor, "", "needs no repair")
		s.Maps.Quorum = []string{"b", "c"}
		s.Peers.Quorum = true
		s.WantRepair(api.ResetMonitor, "", "")
		if _, err := os.Stat(filepath.Join(s.Root, units.MonitorDir("one")+".damaged")); err != nil ||
			!slices.Contains(s.Acts, "run ceph-mon-join.service") {
			t.Errorf("%v after %q", err, s.Acts)
		}
	})
}

func TestPrune(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		dirs := []string{"crash/posted", "mon/ceph-one.removed", "mon/ceph-one.before-rebuild-7"}
		for day := 10; day < 25; day++ {
			dirs = append(dirs, fmt.Sprintf("crash/2026-01-%dT10:00:00.123456Z_%s", day, cephtest.FSID))
		}
		for _, dir := range dirs {
			if err := os.MkdirAll(filepath.Join(s.Root, units.DataDir, dir), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		remaining := func() []string {
			list, _ := filepath.Glob(filepath.Join(s.Root, units.DataDir, "*/*"))
			return list
		}
		s.Converge()
		if len(remaining()) != 4+ceph.KeptCrashDumps || !strings.Contains(remaining()[0], "01-15T") {
			t.Errorf("without a request, %q remain", remaining())
		}
		s.WantRepair(api.PruneCeph, "", "")
		if len(remaining()) != 2 || s.OwnMap() == nil {
			t.Errorf("%q remain", remaining())
		}
	})
}
