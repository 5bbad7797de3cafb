package monitor_test

import (
	"errors"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/monitor"
	"roost/appliance/component/ceph/units"
	"roost/test/scenario"
)

// placedAgent returns a newly started daemon with a placement.
func placedAgent(w *cephtest.World, p *api.Placement) *ceph.Agent {
	h := w.NewAgent()
	h.Placement = func() *api.Placement { return p }
	h.Observe(w.T.Context())
	return h
}

func loseDatabase(w *cephtest.World) {
	if err := os.RemoveAll(w.Database("")); err != nil {
		w.T.Fatal(err)
	}
}

func monitorAlarms(w *cephtest.World, h *ceph.Agent) (kinds []string) {
	f := &component.Faults{Host: "host/id-one", Node: "one", Now: time.Now()}
	w.RunCheck(h, "ceph-monitor", cephtest.ThreeDisks(), f)
	for _, c := range f.Conditions() {
		scenario.SawAlarm(w.T, c.Kind)
		kinds = append(kinds, c.Kind)
	}
	return kinds
}

func TestNoSecondCluster(t *testing.T) {
	for name, p := range map[string]*api.Placement{
		"only monitor":            cephtest.MonitorsOn("one"),
		"founder with OSDs":       cephtest.PlacedOn("id-one")(),
		"one of three":            cephtest.MonitorsOn("one", "two", "three"),
		"all hosts are forgotten": cephtest.MonitorsOn(),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := cephtest.Founded(t, cephtest.ThreeDisks())
				w.PowerCut()
				loseDatabase(w)
				if err := os.Remove(w.Root + "/" + units.KeyDir + "/osds.json"); err != nil {
					t.Fatal(err)
				}
				h := placedAgent(w, p)
				status := &api.ServiceStatus{}
				if err := w.Ensure(h, cephtest.ThreeDisks()); err == nil ||
					!strings.Contains(err.Error(), "roost ceph rebuild") ||
					w.OwnMap() != nil {
					t.Errorf("got %v after %v", err, w.Acts)
				}
				if kinds := monitorAlarms(w, h); !slices.Equal(kinds, []string{"ceph-monitors-lost"}) {
					t.Errorf("alarms %v", kinds)
				}
				h.Report(cephtest.ThreeDisks(), status)
				if status.Monitor.Exists || !status.Monitor.HasOSDs {
					t.Errorf("reports %+v", status.Monitor)
				}
			})
		})
	}
}

// TestMonitorListRestartsNothing grows to three monitors and shrinks again.
func TestMonitorListRestartsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.Founded(t, cephtest.AllServices())
		w.Peers = cephtest.Peers{Names: []string{"one", "two", "three"}, Up: true}
		if err := w.WriteMap(w.Peers.Names...); err != nil {
			t.Fatal(err)
		}
		for _, p := range []*api.Placement{
			cephtest.MonitorsOn("one", "two", "three"), cephtest.MonitorsOn("one", "two", "three+leaving"),
		} {
			if err := w.Ensure(placedAgent(w, p), cephtest.AllServices()); err != nil || w.Did("start") ||
				w.Did("stop") {
				t.Errorf("got %v after %v", err, w.Acts)
			}
			if text, err := os.ReadFile(w.Root + "/" + units.ConfFile); err != nil ||
				!strings.Contains(string(text), "\nmon_host = "+p.MonHost()+"\n") {
				t.Errorf("ceph.conf is %s, %v", text, err)
			}
		}
		if !slices.Equal(w.OwnMap(), []string{"one", "two"}) {
			t.Errorf("the map is %v", w.OwnMap())
		}
	})
}

// TestJoin creates a monitor from the others, and sets it aside only once they have removed it.
func TestJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := cephtest.Founded(t, cephtest.ThreeDisks())
		loseDatabase(w)
		w.Peers = cephtest.Peers{Names: []string{"two", "three"}, Quorum: true, Up: true}
		if err := w.Ensure(placedAgent(w, cephtest.MonitorsOn("two", "three", "one+joining")),
			cephtest.ThreeDisks()); err != nil ||
			!w.Did("ceph-mon-join") || !w.OwnQuorum() {
			t.Fatalf("got %v after %v", err, w.Acts)
		}
		w.PowerCut()
		if err := w.Ensure(placedAgent(w, cephtest.MonitorsOn("two")), cephtest.ThreeDisks()); err != nil ||
			!w.OwnQuorum() {
			t.Fatalf("with a placement that omits it: %v after %v", err, w.Acts)
		}
		w.Peers.Names = []string{"two", "three"}
		h := placedAgent(w, cephtest.MonitorsOn("two", "three"))
		time.Sleep(monitor.ElectionTime)
		if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil || w.OwnMap() != nil ||
			w.Units["ceph-mon@one.service"] != "" {
			t.Errorf("after its removal: %v after %v", err, w.Acts)
		}
		if _, err := os.Stat(w.Database("") + ".removed"); err != nil {
			t.Error(err)
		}
	})
}

// TestOfflineRemoval takes a vanished second monitor out of the map, with a power cut before each action.
func TestOfflineRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n := range 4 {
			w := cephtest.Founded(t, cephtest.ThreeDisks())
			if err := w.WriteMap("one", "two"); err != nil {
				t.Fatal(err)
			}
			if err := w.Ensure(placedAgent(w, cephtest.MonitorsOn("one", "two")), cephtest.ThreeDisks()); err == nil ||
				w.Did("isolate") {
				t.Fatalf("before the site decides: %v after %v", err, w.Acts)
			}
			p := cephtest.MonitorsOn("one", "two+leaving")
			h := placedAgent(w, p)
			time.Sleep(monitor.StallTime)
			w.Left = n
			_ = w.Ensure(h, cephtest.ThreeDisks()) // it may die
			w.PowerCut()
			h = placedAgent(w, p)
			if err := w.Ensure(h, cephtest.ThreeDisks()); err != nil { // the monitor must stall again
				err = w.Ensure(h, cephtest.ThreeDisks())
				if err != nil || !slices.Equal(w.OwnMap(), []string{"one"}) {
					t.Errorf("cut before action %d: %v after %v", n, err, w.Acts)
				}
			}
		}
	})
}

// TestOthersAreDown keeps a healthy host serving, and starts the daemons of one whose own monitor is the missing one.
func TestOthersAreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, others := range []cephtest.Peers{{}, {Names: []string{"two", "three"}, Quorum: true}} {
			w := cephtest.Founded(t, cephtest.ThreeDisks())
			w.PowerCut()
			if err := w.WriteMap("one", "two", "three"); err != nil {
				t.Fatal(err)
			}
			w.Peers = others
			h := placedAgent(w, cephtest.MonitorsOn("one", "two", "three"))
			agent := &component.Agent{Image: []string{api.Ceph}, Now: time.Now, Log: slog.New(slog.DiscardHandler)}
			err := agent.Ensure(t.Context(), h, cephtest.ThreeDisks())
			if err == nil || !strings.Contains(err.Error(), "no quorum") ||
				!agent.Serves(api.Ceph) || w.Did("start ceph-osd@0") != others.Quorum {
				t.Errorf("got %v, serving %v, after %v", err, agent.Serves(api.Ceph), w.Acts)
			}
			h.FreeSpace = func() (int, error) { return 1, nil }
			if kinds := monitorAlarms(w, h); !slices.Equal(kinds, []string{"ceph-monitor-full", "ceph-monitor-down"}) {
				t.Errorf("alarms %v", kinds)
			}
		}
	})
}

// TestRebuild goes through both stages, with a power cut before each action.
func TestRebuild(t *testing.T) {
	for _, source := range []string{api.FromOSDs, api.FromMonitor} {
		synctest.Test(t, func(t *testing.T) {
			w := cephtest.Founded(t, cephtest.AllServices())
			// stage runs until the host only waits, and returns its report.
			stage := func(p *api.Placement) *api.RebuildStatus {
				for n := 0; ; n++ {
					w.Left = n
					h := placedAgent(w, p)
					status := &api.ServiceStatus{}
					err := w.Ensure(h, cephtest.AllServices())
					h.Report(cephtest.AllServices(), status)
					if status.Monitor.Rebuild != nil &&
						!errors.Is(err, cephtest.ErrDied) &&
						(p.Rebuild.State == api.Collecting || status.Monitor.Rebuild.Restored) {
						return status.Monitor.Rebuild
					}
					if n > 20 {
						t.Fatalf("%s: %v after %v", source, err, w.Acts)
					}
					w.PowerCut()
				}
			}
			if err := w.WriteMap("one", "two", "three"); err != nil {
				t.Fatal(err)
			}
			p := cephtest.MonitorsOn("one", "two", "three")
			p.Rebuild = &api.Rebuild{ID: 7, State: api.Collecting, Survivors: []string{"id-one"}}
			if got := stage(p); got.OSDEpoch != 22 || got.MonitorEpoch != 30 || len(w.Units) > 0 {
				t.Fatalf("collected %+v beside %v", got, w.Units)
			}
			p = cephtest.MonitorsOn("one")
			p.Rebuild = &api.Rebuild{ID: 7, State: api.Restoring, Source: source}
			stage(p)
			_, kept := os.Stat(w.Database("") + ".before-rebuild-7")
			if fromOSDs := source == api.FromOSDs; w.Did("--recover") != fromOSDs || (kept == nil) != fromOSDs ||
				strings.Contains(w.Users, "[osd.2]") != fromOSDs {
				t.Errorf("%s: %v after %v", source, kept, w.Acts)
			}
			w.Left = -1
			if err := errors.Join(w.Ensure(placedAgent(w, cephtest.MonitorsOn("one")), cephtest.AllServices()),
				w.CheckServices()); err != nil {
				t.Errorf("%s: %v", source, err)
			}
			if w.Did("joinable in epoch 305") != (source == api.FromOSDs) {
				t.Errorf("%s: the OSDs have logged epoch 305, and the file system was opened by %v", source, w.Acts)
			}
		})
	}
}

func TestLostLogMessage(t *testing.T) {
	cephtest.WithSite(t, cephtest.ThreeDisks(), func(s *cephtest.Site) {
		s.Maps.Health = map[string]any{"SLOW_OPS": map[string]any{"severity": "HEALTH_WARN"}}
		for _, test := range []struct {
			operation string
			restarts  int
		}{
			{`{"description": "osd_failure(failed timeout osd.1)", "age": 400}`, 0},
			{`{"description": "log(1 entries from seq 7)", "age": 31.5}`, 0},
			{`{"description": "log(1 entries from seq 7)", "age": 61.5}`, 1}, // and no further one
		} {
			s.MonitorOps = test.operation
			before := len(s.Acts)
			s.Converge()
			if n := strings.Count(strings.Join(s.Acts[before:], "\n"), "start ceph-mon@"); n != test.restarts {
				t.Errorf("%d restarts for %s, want %d", n, test.operation, test.restarts)
			}
		}
	})
}
