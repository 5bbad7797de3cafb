package ceph

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// mirror models two servers with one OSD each, whose IDs are the indexes of the arrays.
type mirror struct {
	*site
	dead   [2]bool
	stale  [2]bool // the other has accepted writes without it
	peered [2]bool // it has the log of those writes, so Ceph would let it serve alone
}

func withMirror(t *testing.T, test func(*mirror)) {
	config := withDisks(spec.CephDisk{Path: "/dev/a"})
	config.Ceph.Copies, config.Ceph.Pools = 1, []string{"a", "b"}
	withCoordinator(t, config, func(s *site) {
		s.config.Ceph.Copies, s.config.Ceph.SingleCopyWrites = 2, true
		s.grow(1)
		if data := s.settle().Data; data.MinReplicas != 1 || s.pools[0].MinSize != 2 {
			t.Fatalf("the report is %+v, and the pools are %+v", data, s.pools)
		}
		test(&mirror{site: s})
	})
}

func (m *mirror) lowered() bool {
	return slices.ContainsFunc(m.pools, func(p pool) bool { return p.MinSize == 1 })
}

// place publishes the fenced server and the one that stops by plan; -1 is none.
func (m *mirror) place(fenced, stopping int) {
	m.depart()
	m.placement.Isolations, m.placement.CephStopping = nil, ""
	if fenced >= 0 {
		m.placement.Isolations = []api.Isolation{
			{Fence: fmt.Sprint(m.placement.Revision), Name: m.hostOf(fenced), State: api.Blocklisting},
		}
	}
	if stopping >= 0 {
		m.placement.CephStopping = m.hostOf(stopping)
	}
}

// ceph does what Ceph and its clients do between two passes.
func (m *mirror) ceph() {
	m.maps.silent = nil
	for id := range m.dead {
		if !m.dead[id] {
			m.osds[id].Up = 1
		} else if m.maps.silent = append(m.maps.silent, osdName(id)); !m.osds[id].hasNodown() {
			m.osds[id].Up = 0
		}
	}
	m.acts = append(m.acts, "a new OSD map")
	m.maps.missing = map[int]bool{}
	m.groups = "stale+active+clean"
	for id := range m.dead {
		m.peered[id] = m.peered[id] || m.dead == [2]bool{}
		m.maps.missing[id] = m.stale[id] && m.peered[id]
		switch {
		case m.osds[id].Up == 0:
		case m.osds[1-id].Up == 1 && m.stale == [2]bool{}:
			m.groups = "active+clean"
		case m.osds[1-id].Up == 1:
			m.groups = "active+recovering+degraded"
		case m.stale[id] && !m.peered[id]:
			m.groups = "down"
		case !m.lowered():
			m.groups = "undersized+degraded+peered"
		case m.stale[id]:
			m.t.Fatalf("the stale OSD %d serves alone after %q", id, m.acts)
		default:
			m.groups, m.stale[1-id], m.peered[1-id] = "active+undersized+degraded", true, false
		}
	}
}

// passes runs the loop's passes, each of which may be interrupted after a number of commands.
func (m *mirror) passes(n, commands int) {
	for range n {
		m.ceph()
		time.Sleep(time.Minute) // the cached status expires
		m.left, m.h.Complete = commands, func(api.Isolation) {}
		m.h.Pass(m.t.Context(), m.config)
		m.left = -1
		m.ceph()
	}
}

func TestSurvivor(t *testing.T) {
	withMirror(t, func(m *mirror) {
		for _, step := range []struct {
			name    string
			change  func()
			lowered bool
			alarm   string
		}{
			{"b fails", func() { m.dead[1] = true }, false, "b, because it is neither fenced nor locked"},
			{"it is fenced", func() { m.place(1, -1) }, true, "only one has all data"},
			{"it returns", func() { m.dead[1] = false; m.place(-1, -1) }, true, "only one has all data"},
			{"the survivor fails", func() { m.dead[0] = true; m.place(0, -1) }, false, "b may not have all data"},
			{"it returns", func() { m.dead[0] = false; m.place(-1, -1) }, true, "only one has all data"},
			{"its restart must wait", func() { m.place(-1, 0) }, true, "only one has all data"},
			{"recovery ends", func() { m.stale[1] = false }, true, ""},
			{"it restarts", func() { m.dead[0] = true }, true, "only b has all data"},
			{"it recovers", func() { m.dead[0], m.stale[0] = false, false; m.place(-1, -1) }, false, ""},
			{"b is locked", func() { m.place(-1, 1) }, true, ""},
			{"the survivor's OSD dies", func() { m.dead[0] = true }, false, "one, because it is neither fenced"},
			{"its host is locked instead", func() { m.place(-1, 0) }, true, "only b has all data"},
			{"it is repaired", func() { m.dead[0], m.stale[0] = false, false; m.place(-1, -1) }, false, ""},
			{"b is locked and off", func() { m.dead[1] = true; m.place(-1, 1) }, true, "only one has all data"},
			{"the setting is removed", func() { m.config.Ceph.SingleCopyWrites = false }, false, "ceph-stopped"},
		} {
			step.change()
			m.passes(4, -1)
			alarms := m.alarms()
			pinned := slices.ContainsFunc(m.osds, member.hasNodown)
			if m.lowered() != step.lowered || pinned != step.lowered || !strings.Contains(alarms, step.alarm) ||
				step.alarm == "" && alarms != "" {
				t.Errorf("%s: pools %v, OSDs %v, alarms %q", step.name, m.pools, m.osds, alarms)
			}
		}
		if m.maps.survivor != "" {
			t.Errorf("the record %q remains", m.maps.survivor)
		}
	})
}

// TestStaleOSDsNeverServeAlone fails, fences and stops servers at random, and interrupts the coordinator. Afterwards a
// server with all data must continue alone.
func TestStaleOSDsNeverServeAlone(t *testing.T) {
	withMirror(t, func(m *mirror) {
		random := rand.New(rand.NewPCG(1, 0))
		for round := range 60 {
			for range 12 {
				switch id := random.IntN(2); random.IntN(6) {
				case 0, 1:
					m.dead[id] = !m.dead[id]
				case 2, 3:
					m.place(random.IntN(3)-1, random.IntN(3)-1)
				case 4:
					m.stale[id] = m.stale[id] && m.dead != [2]bool{}
				case 5:
					m.reboot()
				}
				m.passes(1, random.IntN(8)-1)
			}
			lost := slices.Index(m.stale[:], true)
			if lost < 0 {
				lost = round % 2
			}
			m.dead[lost], m.dead[1-lost] = true, false
			m.place(lost, -1)
			if m.passes(5, -1); m.groups != "active+undersized+degraded" {
				t.Fatalf("round %d: the data is %s, with pools %v and OSDs %v", round, m.groups, m.pools, m.osds)
			}
		}
	})
}

func TestRestartOfAServer(t *testing.T) {
	for _, test := range []struct {
		groups   string
		state    restartState
		blocker  string
		imminent bool
	}{
		{groups: "active+clean", state: restartState{verdict: verdict{osdsNeeded: true}}},
		{groups: "active+clean", state: restartState{verdict: verdict{osdsNeeded: true}}, imminent: true,
			blocker: "preparing"},
		{groups: "active+clean", imminent: true},
		{groups: "active+clean", state: restartState{survivor: true}, imminent: true, blocker: "preparing"},
		{groups: "active+degraded", state: restartState{survivor: true}, blocker: "only complete copy"},
	} {
		d := test.state
		d.own, d.paired, d.imminent, d.cluster = []int{0}, true, test.imminent, &cluster{}
		text := fmt.Sprintf(`{"osdmap":{"num_osds":2},"pgmap":{"pgs_by_state":[{"state_name":%q,"count":1}]}}`,
			test.groups)
		if err := json.Unmarshal([]byte(text), d.cluster); err != nil {
			t.Fatal(err)
		}
		got := d.effects()
		if blockers := strings.Join(got.Blockers, ";"); !strings.Contains(blockers, test.blocker) ||
			(blockers == "") != (test.blocker == "") || len(got.Unreachable) > 0 {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}
