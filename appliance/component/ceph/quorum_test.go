package ceph

import (
	"context"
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
	"roost/appliance/spec"
	"roost/test/scenario"
)

// monitorsOn returns a placement with the manager on host one, and monitors whose names may end in +joining or
// +leaving.
func monitorsOn(monitors ...string) *api.Placement {
	p := placedOn("id-one")().Clone()
	p.Founder, p.Monitors = "", nil
	for _, text := range monitors {
		name, state, found := strings.Cut(text, "+")
		if !found {
			state = string(api.Joined)
		}
		address := map[string]string{"one": "10.77.0.2", "two": "10.77.0.3", "three": "10.77.0.4"}[name]
		p.Monitors = append(p.Monitors,
			api.Instance{Host: "id-" + name, Name: name, Address: address, State: api.State(state)})
	}
	return p
}

// placed returns a newly started daemon with a placement.
func (w *world) placed(p *api.Placement) *Agent {
	h := w.host()
	h.Placement = func() *api.Placement { return p }
	h.Observe(w.t.Context())
	return h
}

// founded returns a world whose host has created a cluster.
func founded(t *testing.T, c *spec.Config) *world {
	w := newWorld(t)
	if err := w.ensure(w.host(), c); err != nil {
		t.Fatal(err)
	}
	w.acts = nil
	return w
}

func (w *world) did(act string) bool {
	return slices.ContainsFunc(w.acts, func(have string) bool { return strings.Contains(have, act) })
}

func (w *world) loseDatabase() {
	if err := os.RemoveAll(w.database("")); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) monitorAlarms(h *Agent) (kinds []string) {
	f := &component.Faults{Host: "host/id-one", Node: "one", Now: time.Now()}
	w.runCheck(h, "ceph-monitor", three(), f)
	for _, c := range f.Conditions() {
		scenario.SawAlarm(w.t, c.Kind)
		kinds = append(kinds, c.Kind)
	}
	return kinds
}

func TestNoSecondCluster(t *testing.T) {
	for name, p := range map[string]*api.Placement{
		"only monitor":            monitorsOn("one"),
		"founder with OSDs":       placedOn("id-one")(),
		"one of three":            monitorsOn("one", "two", "three"),
		"all hosts are forgotten": monitorsOn(),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := founded(t, three())
				w.restart()
				w.loseDatabase()
				if err := os.Remove(w.root + "/" + keyDir + "/" + recordsFile); err != nil {
					t.Fatal(err)
				}
				h, status := w.placed(p), &api.ServiceStatus{}
				if err := w.ensure(h, three()); err == nil || !strings.Contains(err.Error(), "roost ceph rebuild") ||
					w.ownMap() != nil {
					t.Errorf("got %v after %v", err, w.acts)
				}
				if kinds := w.monitorAlarms(h); !slices.Equal(kinds, []string{"ceph-monitors-lost"}) {
					t.Errorf("alarms %v", kinds)
				}
				if h.Report(three(), status); status.Monitor.Exists || !status.Monitor.HasOSDs {
					t.Errorf("reports %+v", status.Monitor)
				}
			})
		})
	}
}

// TestMonitorListRestartsNothing grows to three monitors and shrinks again.
func TestMonitorListRestartsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := founded(t, all())
		w.peers = peers{names: []string{"one", "two", "three"}, up: true}
		if err := w.writeMap(w.peers.names...); err != nil {
			t.Fatal(err)
		}
		for _, p := range []*api.Placement{
			monitorsOn("one", "two", "three"), monitorsOn("one", "two", "three+leaving"),
		} {
			if err := w.ensure(w.placed(p), all()); err != nil || w.did("start") || w.did("stop") {
				t.Errorf("got %v after %v", err, w.acts)
			}
			if text, err := os.ReadFile(w.root + "/" + confFile); err != nil ||
				!strings.Contains(string(text), "\nmon_host = "+p.MonHost()+"\n") {
				t.Errorf("ceph.conf is %s, %v", text, err)
			}
		}
		if !slices.Equal(w.ownMap(), []string{"one", "two"}) {
			t.Errorf("the map is %v", w.ownMap())
		}
	})
}

// TestJoin creates a monitor from the others, and sets it aside only once they have removed it.
func TestJoin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := founded(t, three())
		w.loseDatabase()
		w.peers = peers{names: []string{"two", "three"}, quorum: true, up: true}
		if err := w.ensure(w.placed(monitorsOn("two", "three", "one+joining")), three()); err != nil ||
			!w.did("ceph-mon-join") || !w.ownQuorum() {
			t.Fatalf("got %v after %v", err, w.acts)
		}
		w.restart()
		if err := w.ensure(w.placed(monitorsOn("two")), three()); err != nil || !w.ownQuorum() {
			t.Fatalf("with a placement that omits it: %v after %v", err, w.acts)
		}
		w.peers.names = []string{"two", "three"}
		h := w.placed(monitorsOn("two", "three"))
		time.Sleep(electionTime)
		if err := w.ensure(h, three()); err != nil || w.ownMap() != nil || w.units["ceph-mon@one.service"] != "" {
			t.Errorf("after its removal: %v after %v", err, w.acts)
		}
		if _, err := os.Stat(w.database("") + ".removed"); err != nil {
			t.Error(err)
		}
	})
}

// TestOfflineRemoval takes a vanished second monitor out of the map, with a power cut before each action.
func TestOfflineRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n := range 4 {
			w := founded(t, three())
			if err := w.writeMap("one", "two"); err != nil {
				t.Fatal(err)
			}
			if err := w.ensure(w.placed(monitorsOn("one", "two")), three()); err == nil || w.did("isolate") {
				t.Fatalf("before the site decides: %v after %v", err, w.acts)
			}
			p := monitorsOn("one", "two+leaving")
			h := w.placed(p)
			time.Sleep(stallTime)
			w.left = n
			_ = w.ensure(h, three()) // it may die
			w.restart()
			h = w.placed(p)
			if err := w.ensure(h, three()); err != nil { // the monitor must stall again
				err = w.ensure(h, three())
				if err != nil || !slices.Equal(w.ownMap(), []string{"one"}) {
					t.Errorf("cut before action %d: %v after %v", n, err, w.acts)
				}
			}
		}
	})
}

// TestOthersAreDown keeps a healthy host serving, and starts the daemons of one whose own monitor is the missing one.
func TestOthersAreDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, others := range []peers{{}, {names: []string{"two", "three"}, quorum: true}} {
			w := founded(t, three())
			w.restart()
			if err := w.writeMap("one", "two", "three"); err != nil {
				t.Fatal(err)
			}
			w.peers = others
			h := w.placed(monitorsOn("one", "two", "three"))
			agent := &component.Agent{Image: []string{name}, Now: time.Now, Log: slog.New(slog.DiscardHandler)}
			err := agent.Ensure(t.Context(), h, three())
			if err == nil || !strings.Contains(err.Error(), "no quorum") ||
				!agent.Serves(name) || w.did("start ceph-osd@0") != others.quorum {
				t.Errorf("got %v, serving %v, after %v", err, agent.Serves(name), w.acts)
			}
			h.FreeSpace = func() (int, error) { return 1, nil }
			if kinds := w.monitorAlarms(h); !slices.Equal(kinds, []string{"ceph-monitor-full", "ceph-monitor-down"}) {
				t.Errorf("alarms %v", kinds)
			}
		}
	})
}

// TestRebuild goes through both stages, with a power cut before each action.
func TestRebuild(t *testing.T) {
	for _, source := range []string{api.FromOSDs, api.FromMonitor} {
		synctest.Test(t, func(t *testing.T) {
			w := founded(t, all())
			// stage runs until the host only waits, and returns its report.
			stage := func(p *api.Placement) *api.RebuildStatus {
				for n := 0; ; n++ {
					w.left = n
					h, status := w.placed(p), &api.ServiceStatus{}
					err := w.ensure(h, all())
					if h.Report(all(), status); status.Monitor.Rebuild != nil && !errors.Is(err, errDied) &&
						(p.Rebuild.State == api.Collecting || status.Monitor.Rebuild.Restored) {
						return status.Monitor.Rebuild
					}
					if n > 20 {
						t.Fatalf("%s: %v after %v", source, err, w.acts)
					}
					w.restart()
				}
			}
			if err := w.writeMap("one", "two", "three"); err != nil {
				t.Fatal(err)
			}
			p := monitorsOn("one", "two", "three")
			p.Rebuild = &api.Rebuild{ID: 7, State: api.Collecting, Survivors: []string{"id-one"}}
			if got := stage(p); got.OSDEpoch != 22 || got.MonitorEpoch != 30 || len(w.units) > 0 {
				t.Fatalf("collected %+v beside %v", got, w.units)
			}
			p = monitorsOn("one")
			p.Rebuild = &api.Rebuild{ID: 7, State: api.Restoring, Source: source}
			stage(p)
			_, kept := os.Stat(w.database("") + ".before-rebuild-7")
			if fromOSDs := source == api.FromOSDs; w.did("--recover") != fromOSDs || (kept == nil) != fromOSDs ||
				strings.Contains(w.users, "[osd.2]") != fromOSDs {
				t.Errorf("%s: %v after %v", source, kept, w.acts)
			}
			w.left = -1
			if err := errors.Join(w.ensure(w.placed(monitorsOn("one")), all()), w.whole()); err != nil {
				t.Errorf("%s: %v", source, err)
			}
			if w.did("joinable in epoch 305") != (source == api.FromOSDs) {
				t.Errorf("%s: the OSDs have logged epoch 305, and the file system was opened by %v", source, w.acts)
			}
		})
	}
}

// TestForgottenHostLosesUsers has the coordinator remove the users of a host's daemons.
func TestForgottenHostLosesUsers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := founded(t, three())
		p := monitorsOn("two")
		p.Managers, p.Departures = p.Monitors, []api.Departure{{Host: "id-one", Name: "one", State: api.Removing}}
		err := RevokeUsers(t.Context(), &term{plan: plan{placement: p}, client: &cephClient{Machine: w}})
		if err != nil || strings.Contains(w.users, "[mgr.one]") {
			t.Fatalf("got %v, users %s", err, w.users)
		}
	})
}

// TestRemovedUserNeedsMembership does not import a removed user again, unless the site confirms the host.
func TestRemovedUserNeedsMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := founded(t, three())
		w.users = strings.ReplaceAll(w.users, "[mgr.one]", "")
		h := w.host()
		join := h.Join
		h.Join = func(context.Context, api.CredentialRequest) (*api.Credentials, error) { return nil, errDied }
		for _, member := range []bool{false, false, true} {
			if member {
				h.Join = join
			}
			if err := h.ImportUser(t.Context(), monitorsOn("one"), "mgr.one"); err != nil ||
				strings.Contains(w.users, "[mgr.one]") != member {
				t.Errorf("member %v: got %v, users %s", member, err, w.users)
			}
		}
	})
}

// TestMonitorKey changes with each rebuild.
func TestMonitorKey(t *testing.T) {
	p, seen := monitorsOn("one"), map[string]bool{}
	for p.Generation = 0; p.Generation < 3; p.Generation++ {
		by := component.Requester{Host: &api.Host{ID: "id-one", Name: "one"}, Config: three(), Placement: p}
		out, err := Authority{}.Issue(component.Secrets{secretSeed: []byte("seed")}, by,
			&api.CredentialRequest{}, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		key := string(out.Secrets[rolesOf(p, "id-one").monitorKey])
		if key == "" || seen[key] {
			t.Errorf("generation %d has key %q", p.Generation, key)
		}
		seen[key] = true
	}
}

func FuzzParseMonitor(f *testing.F) {
	f.Add([]byte(`{"state":"peon","quorum":[0,2],"monmap":{"epoch":3,"mons":[{"name":"a"},{"name":"b"},{"name":"c"}]}}`))
	f.Fuzz(func(t *testing.T, response []byte) {
		if m := parseMonitor(response); len(m.quorum) > len(m.names) || m.inQuorum && !m.running {
			t.Errorf("got %+v", m)
		}
	})
}
