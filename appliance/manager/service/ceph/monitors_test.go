package ceph

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/site/sitetest"
	"roost/appliance/spec"
)

func newCephSite(t *testing.T, hosts ...string) *sitetest.Cluster {
	return sitetest.New(t, stepRoles, hosts...)
}

func TestMonitorsGrowAndShrink(t *testing.T) {
	s := newCephSite(t, "a", "b")
	s.Want("a")
	if len(s.Placement.Managers.Members()) != 2 {
		t.Errorf("managers %v", s.Placement.Managers)
	}
	s.Approve("c", "controller")
	s.Want("a b c")
	s.Nodes["a"].Up = false
	s.Want("a b c")
	s.Forget("a")
	s.Want("b")
	if len(s.Placement.Managers) != 2 {
		t.Errorf("managers %v", s.Placement.Managers)
	}
	s.Approve("d", "controller")
	s.Approve("e", "controller")
	s.Want("b c d")
	s.Nodes["c"].Database = false // reinstalled
	s.Want("b c d")
	s.Forget("c")
	s.Want("b d e")
}

func TestMonitorsWaitForTrial(t *testing.T) {
	s := newCephSite(t, "a")
	s.Approve("b", "controller")
	s.Approve("c", "controller")
	s.Facts.Host("b").Software.Trial = true
	s.Facts.Host("c").Software.Trial = true
	s.Want("a")
	if s.Placement.Clustered || len(s.Placement.Managers) != 1 {
		t.Errorf("placement %+v", s.Placement)
	}
}

func TestMonitorOnWitness(t *testing.T) {
	s := newCephSite(t, "a", "b")
	s.Approve("w", "witness")
	s.Want("a")
	s.Facts.Configs["w"] = &spec.Config{}
	s.Facts.Configs["w"].Ceph = &spec.Ceph{Monitor: true}
	s.Want("a b w")
	if s.Placement.Managers.Has("w") {
		t.Errorf("managers %v", s.Placement.Managers)
	}
	s.Facts.Configs["w"] = s.Facts.Config
	s.Want("a")
}

// TestSecondMonitorVanishes returns to one monitor within two minutes, and grows when the host is back.
func TestSecondMonitorVanishes(t *testing.T) {
	for _, third := range []bool{false, true} {
		s := newCephSite(t, "a", "b")
		s.Approve("c", "controller")
		s.Until(func() bool { return len(s.MonitorMap) == 2 && (!third || s.Placement.Monitors.Has("c")) })
		s.Nodes["b"].Up = false
		began := s.Facts.Now
		s.Until(func() bool { return s.Quorum() != nil })
		if s.Facts.Now.Sub(began) > 2*time.Minute {
			t.Errorf("no quorum for %s", s.Facts.Now.Sub(began))
		}
		s.Want("a")
		s.Nodes["b"].Up = true
		s.Want("a b c")
	}
}

func TestMonitorOfDrainingHost(t *testing.T) {
	s := newCephSite(t, "a", "b")
	s.Drain("a")
	s.Want("b")
	if s.Placement.Managers.Has("a") {
		t.Errorf("managers %v", s.Placement.Managers)
	}

	s = newCephSite(t, "a", "b", "c")
	s.Facts.Host("c").Monitor.HasOSDs = true
	s.Drain("c")
	s.Want("a b c") // it still has data
	s.Nodes["b"].Up = false
	s.Facts.Host("a").Data = &api.DataStatus{Drained: []string{"c"}}
	s.Want("a b c") // the quorum needs it
	s.Nodes["b"].Up = true
	s.Want("a")
}

// TestMonitorsAfterRestore adopts the monitors that hosts report, instead of removing them.
func TestMonitorsAfterRestore(t *testing.T) {
	s := newCephSite(t, "a", "b", "c")
	epoch := s.Epoch
	s.Placement = s.Placement.Clone()
	s.Placement.Monitors = s.Placement.Monitors[:1]
	s.Placement.Revision++
	votes := s.Facts.Votes
	s.Facts.Votes = nil
	s.Converge()
	s.Facts.Votes = votes
	s.Want("a b c")
	if s.Epoch != epoch {
		t.Errorf("the map changed:\n%s", strings.Join(s.Log, "\n"))
	}
}

// TestMonitorsConverge lets hosts act, report, fail and leave in any order. No removal may cost the quorum, and the
// monitors end on the voters.
func TestMonitorsConverge(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := newCephSite(t, "a")
		s.Log = []string{fmt.Sprint("seed ", seed)}
		next := 'b'
		for range 1500 {
			name := s.Facts.Hosts[random.IntN(len(s.Facts.Hosts))].ID
			switch n := random.IntN(400); {
			case n < 4 && len(s.Facts.Hosts) < 4:
				s.Approve(string(next), "controller")
				next++
			case n < 12:
				s.Nodes[name].Up = !s.Nodes[name].Up || n < 7
			case n < 13 && len(s.Quorum()) == 3 && len(s.Placement.Monitors.Members()) == 3 &&
				len(s.Placement.Monitors) == 3:
				s.Forget(name)
				s.Log = append(s.Log, "forget "+name)
			case n < 150:
				s.Act(name)
			case n < 330:
				s.Heartbeat(name)
			default:
				s.Decide()
			}
		}
		var voters []string
		for _, v := range s.Facts.Votes {
			s.Nodes[v.Host].Up = true
			if v.State == api.Voter {
				voters = append(voters, v.Host)
			}
		}
		s.Converge()
		if len(voters) == 1 && len(s.MonitorMap) == 1 {
			voters = s.MonitorMap // one monitor does not follow the vote
		}
		s.Want(strings.Join(voters, " "))
	}
}
