package ceph_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/cephtest"
	"roost/appliance/component/ceph/client"
	"roost/appliance/spec"
)

// mirror models two servers with one OSD each, whose IDs are the indexes of the arrays.
type mirror struct {
	*cephtest.Site
	dead   [2]bool
	stale  [2]bool // the other has accepted writes without it
	peered [2]bool // it has the log of those writes, so Ceph would let it serve alone
}

func withMirror(t *testing.T, test func(*mirror)) {
	config := cephtest.WithDisks(spec.CephDisk{Path: "/dev/a"})
	config.Ceph.Copies = 1
	config.Ceph.Pools = []string{"a", "b"}
	cephtest.WithSite(t, config, func(s *cephtest.Site) {
		s.Config.Ceph.Copies = 2
		s.Config.Ceph.SingleCopyWrites = true
		s.Grow(1)
		if data := s.Converge().Data; data.MinReplicas != 1 || s.Pools[0].MinSize != 2 {
			t.Fatalf("the report is %+v, and the pools are %+v", data, s.Pools)
		}
		test(&mirror{Site: s})
	})
}

func (m *mirror) lowered() bool {
	return slices.ContainsFunc(m.Pools, func(p client.Pool) bool { return p.MinSize == 1 })
}

// place publishes the fenced server and the one that stops by plan; -1 is none.
func (m *mirror) place(fenced, stopping int) {
	m.Depart()
	m.Placement.Isolations = nil
	m.Placement.CephStopping = ""
	if fenced >= 0 {
		m.Placement.Isolations = []api.Isolation{
			{Fence: fmt.Sprint(m.Placement.Revision), Name: m.HostOf(fenced), State: api.Blocklisting},
		}
	}
	if stopping >= 0 {
		m.Placement.CephStopping = m.HostOf(stopping)
	}
}

// ceph does what Ceph and its clients do between two passes.
func (m *mirror) ceph() {
	m.Maps.Silent = nil
	for id := range m.dead {
		if !m.dead[id] {
			m.OSDs[id].Up = 1
		} else {
			m.Maps.Silent = append(m.Maps.Silent, client.OSDName(id))
			if !m.OSDs[id].HasNodown() {
				m.OSDs[id].Up = 0
			}
		}
	}
	m.Acts = append(m.Acts, "a new OSD map")
	m.Maps.Missing = map[int]bool{}
	m.Groups = "stale+active+clean"
	for id := range m.dead {
		m.peered[id] = m.peered[id] || m.dead == [2]bool{}
		m.Maps.Missing[id] = m.stale[id] && m.peered[id]
		switch {
		case m.OSDs[id].Up == 0:
		case m.OSDs[1-id].Up == 1 && m.stale == [2]bool{}:
			m.Groups = "active+clean"
		case m.OSDs[1-id].Up == 1:
			m.Groups = "active+recovering+degraded"
		case m.stale[id] && !m.peered[id]:
			m.Groups = "down"
		case !m.lowered():
			m.Groups = "undersized+degraded+peered"
		case m.stale[id]:
			m.T.Fatalf("the stale OSD %d serves alone after %q", id, m.Acts)
		default:
			m.Groups = "active+undersized+degraded"
			m.stale[1-id] = true
			m.peered[1-id] = false
		}
	}
}

// passes runs the loop's passes, each of which may be interrupted after a number of commands.
func (m *mirror) passes(n, commands int) {
	for range n {
		m.ceph()
		time.Sleep(time.Minute) // the cached status expires
		m.Left = commands
		m.Agent.Complete = func(api.Isolation) {}
		m.Agent.Pass(m.T.Context(), m.Config)
		m.Left = -1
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
			{"it recovers", func() {
				m.dead[0] = false
				m.stale[0] = false
				m.place(-1, -1)
			}, false, ""},
			{"b is locked", func() { m.place(-1, 1) }, true, ""},
			{"the survivor's OSD dies", func() { m.dead[0] = true }, false, "one, because it is neither fenced"},
			{"its host is locked instead", func() { m.place(-1, 0) }, true, "only b has all data"},
			{"it is repaired", func() {
				m.dead[0] = false
				m.stale[0] = false
				m.place(-1, -1)
			}, false, ""},
			{"b is locked and off", func() { m.dead[1] = true; m.place(-1, 1) }, true, "only one has all data"},
			{"the setting is removed", func() { m.Config.Ceph.SingleCopyWrites = false }, false, "ceph-stopped"},
		} {
			step.change()
			m.passes(4, -1)
			alarms := m.Alarms()
			pinned := slices.ContainsFunc(m.OSDs, client.OSD.HasNodown)
			if m.lowered() != step.lowered || pinned != step.lowered || !strings.Contains(alarms, step.alarm) ||
				step.alarm == "" && alarms != "" {
				t.Errorf("%s: pools %v, OSDs %v, alarms %q", step.name, m.Pools, m.OSDs, alarms)
			}
		}
		if m.Maps.Survivor != "" {
			t.Errorf("the record %q remains", m.Maps.Survivor)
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
					m.Reboot()
				}
				m.passes(1, random.IntN(8)-1)
			}
			lost := slices.Index(m.stale[:], true)
			if lost < 0 {
				lost = round % 2
			}
			m.dead[lost] = true
			m.dead[1-lost] = false
			m.place(lost, -1)
			m.passes(5, -1)
			if m.Groups != "active+undersized+degraded" {
				t.Fatalf("round %d: the data is %s, with pools %v and OSDs %v", round, m.Groups, m.Pools, m.OSDs)
			}
		}
	})
}
