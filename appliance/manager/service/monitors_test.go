package service

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// cephSite is a model of hosts that follow the placement as package ceph does, and of the monitor map that they change.
// A host's ID is its name.
type cephSite struct {
	t     *testing.T
	p     *api.Placement
	f     *facts
	nodes map[string]*cephNode
	names []string // the monitor map
	epoch int
	log   []string
}

type cephNode struct {
	up, database, joined bool // joined: the database has been in the map
	placement            *api.Placement
	lastQuorum           time.Time
}

func newCephSite(t *testing.T, hosts ...string) *cephSite {
	config := &spec.Config{Shared: spec.Shared{Components: spec.Components{Ceph: &spec.Ceph{}}}}
	s := &cephSite{t: t, nodes: map[string]*cephNode{}, names: []string{"a"}, epoch: 1,
		p: api.FirstPlacement("a", "a", []string{"https://10.0.0.97:7443"}),
		f: &facts{now: time.Unix(1e9, 0), active: "a", config: config, configs: map[string]*spec.Config{}}}
	s.p.Revision = 1
	for _, name := range hosts {
		s.approve(name, "controller")
	}
	s.nodes["a"].database, s.nodes["a"].joined = true, true
	s.settle()
	return s
}

// approve adds a host. Three members of the store vote, or else the first.
func (s *cephSite) approve(name string, personality api.Personality) {
	h := &api.Host{ID: name, Name: name, Phase: api.InService, Personality: personality,
		Components: []api.Component{{Name: "ceph", State: api.Ready}}}
	s.f.hosts, s.f.configs[name], s.nodes[name] = append(s.f.hosts, h), s.f.config, &cephNode{up: true, placement: s.p}
	s.f.votes = append(s.f.votes,
		&api.Member{Host: name, Name: name, Peer: fmt.Sprintf("https://10.0.0.%d:7444", name[0])})
	s.elect()
}

func (s *cephSite) elect() {
	for i, v := range s.f.votes {
		if v.State = api.Learner; i == 0 || i < 3 && len(s.f.votes) >= 3 {
			v.State = api.Voter
		}
	}
}

func (s *cephSite) forget(name string) {
	s.f.hosts = slices.DeleteFunc(s.f.hosts, func(h *api.Host) bool { return h.ID == name })
	s.f.votes = slices.DeleteFunc(s.f.votes, func(v *api.Member) bool { return v.Host == name })
	delete(s.nodes, name)
	s.elect()
}

func (s *cephSite) drain(name string) {
	s.p = s.p.Clone()
	s.p.Revision++
	s.p.Departures = append(s.p.Departures, api.Departure{Host: name, Name: name, State: api.Draining, Since: s.f.now})
}

// quorum returns the monitors that form one.
func (s *cephSite) quorum() []string {
	running := slices.DeleteFunc(slices.Clone(s.names), func(name string) bool {
		n := s.nodes[name]
		return n == nil || !n.up || !n.database || !n.joined
	})
	if len(running) <= len(s.names)/2 {
		return nil
	}
	return running
}

// act lets a host take one step by the placement that it has.
func (s *cephSite) act(name string) {
	n, quorum := s.nodes[name], s.quorum()
	own := n.placement.Monitors.On(name)
	keeps, inMap := own != nil && own.State != api.Leaving, slices.Contains(s.names, name)
	leaves := func(name string) bool {
		return slices.ContainsFunc(n.placement.Monitors, func(in api.Instance) bool {
			return in.Name == name && in.State == api.Leaving
		})
	}
	i, left := slices.IndexFunc(s.names, leaves), slices.DeleteFunc(slices.Clone(quorum), leaves)
	switch {
	case !n.up:
	case quorum != nil && keeps && !n.database:
		n.database, n.joined = true, inMap
	case quorum != nil && !keeps && !inMap && (n.joined || !n.database || s.epoch%2 == 0):
		n.database, n.joined = false, false
	case quorum != nil && n.database && !n.joined && !inMap:
		s.names, n.joined, s.epoch = append(s.names, name), true, s.epoch+1
	case i >= 0 && keeps && inMap && n.database && (len(s.names) == 2 && s.stalled(name) ||
		len(left) > (len(s.names)-1)/2 && left[0] == name):
		s.names, s.epoch = slices.Delete(slices.Clone(s.names), i, i+1), s.epoch+1
		if s.quorum() == nil {
			s.t.Fatalf("%s removes a monitor that the quorum needs: %s", name, strings.Join(s.log, "\n"))
		}
	}
}

func (s *cephSite) stalled(name string) bool {
	return s.quorum() == nil && s.f.now.Sub(s.nodes[name].lastQuorum) >= time.Minute
}

// heartbeat reports a host's state, and gives it the placement.
func (s *cephSite) heartbeat(name string) {
	n, h := s.nodes[name], s.f.host(name)
	if h.Availability = api.Offline; !n.up {
		return
	}
	m := &api.MonitorStatus{Exists: n.database, Running: n.database && (!n.joined || slices.Contains(s.names, name)),
		Eligible: h.Personality.RunsControlPlane() || s.f.configs[name].Ceph.Monitor,
		InQuorum: slices.Contains(s.quorum(), name), HasOSDs: h.Monitor != nil && h.Monitor.HasOSDs}
	if m.Running {
		m.Map, m.Epoch, m.Stalled = s.names, s.epoch, s.stalled(name)
	}
	h.Availability, h.Monitor, h.Placement, n.placement = api.Available, m, n.placement.Revision, s.p
}

func (s *cephSite) decide() {
	s.f.now = s.f.now.Add(5 * time.Second)
	for _, name := range s.quorum() {
		s.nodes[name].lastQuorum = s.f.now
	}
	next := s.p.Clone()
	change := stepCeph(next, s.f)
	if change == "" {
		return
	}
	next.Revision++
	s.p, s.log = next, append(s.log, change)
	joining := slices.DeleteFunc(slices.Clone(next.Monitors),
		func(in api.Instance) bool { return in.State != api.Joining })
	if len(joining) > 1 || len(next.Monitors) > 1 && !next.Clustered {
		s.t.Fatalf("monitors %v after:\n%s", next.Monitors, strings.Join(s.log, "\n"))
	}
}

// until runs the site in order until a condition holds, for at most half an hour.
func (s *cephSite) until(done func() bool) {
	for range 360 {
		for _, h := range s.f.hosts {
			s.heartbeat(h.ID)
			if s.act(h.ID); done() {
				return
			}
		}
		if s.decide(); done() {
			return
		}
	}
}

func (s *cephSite) settle() { s.until(func() bool { return false }) }

// want requires the members of the placement and the quorum to be these monitors.
func (s *cephSite) want(names string) {
	s.t.Helper()
	s.settle()
	var placed []string
	for _, in := range s.p.Monitors.Members() {
		placed = append(placed, in.Name)
	}
	for _, list := range [][]string{placed, s.names} {
		if got := strings.Join(slices.Sorted(slices.Values(list)), " "); got != names ||
			len(s.p.Monitors) != len(placed) || s.quorum() == nil {
			s.t.Fatalf("monitors %v, map %v, quorum %v, want %s, after:\n%s", s.p.Monitors, s.names, s.quorum(), names,
				strings.Join(s.log, "\n"))
		}
	}
}

func TestMonitorsGrowAndShrink(t *testing.T) {
	s := newCephSite(t, "a", "b")
	if s.want("a"); len(s.p.Managers.Members()) != 2 {
		t.Errorf("managers %v", s.p.Managers)
	}
	s.approve("c", "controller")
	s.want("a b c")
	s.nodes["a"].up = false
	s.want("a b c")
	s.forget("a")
	if s.want("b"); len(s.p.Managers) != 2 {
		t.Errorf("managers %v", s.p.Managers)
	}
	s.approve("d", "controller")
	s.approve("e", "controller")
	s.want("b c d")
	s.nodes["c"].database = false // reinstalled
	s.want("b c d")
	s.forget("c")
	s.want("b d e")
}

func TestMonitorsWaitForTrial(t *testing.T) {
	s := newCephSite(t, "a")
	s.approve("b", "controller")
	s.approve("c", "controller")
	s.f.host("b").Software.Trial = true
	s.f.host("c").Software.Trial = true
	if s.want("a"); s.p.Clustered || len(s.p.Managers) != 1 {
		t.Errorf("placement %+v", s.p)
	}
}

func TestMonitorOnWitness(t *testing.T) {
	s := newCephSite(t, "a", "b")
	s.approve("w", "witness")
	s.want("a")
	s.f.configs["w"] = &spec.Config{Shared: spec.Shared{Components: spec.Components{Ceph: &spec.Ceph{Monitor: true}}}}
	if s.want("a b w"); s.p.Managers.Has("w") {
		t.Errorf("managers %v", s.p.Managers)
	}
	s.f.configs["w"] = s.f.config
	s.want("a")
}

// TestSecondMonitorVanishes returns to one monitor within two minutes, and grows when the host is back.
func TestSecondMonitorVanishes(t *testing.T) {
	for _, third := range []bool{false, true} {
		s := newCephSite(t, "a", "b")
		s.approve("c", "controller")
		s.until(func() bool { return len(s.names) == 2 && (!third || s.p.Monitors.Has("c")) })
		s.nodes["b"].up = false
		began := s.f.now
		if s.until(func() bool { return s.quorum() != nil }); s.f.now.Sub(began) > 2*time.Minute {
			t.Errorf("no quorum for %s", s.f.now.Sub(began))
		}
		s.want("a")
		s.nodes["b"].up = true
		s.want("a b c")
	}
}

func TestMonitorOfDrainingHost(t *testing.T) {
	s := newCephSite(t, "a", "b")
	s.drain("a")
	if s.want("b"); s.p.Managers.Has("a") {
		t.Errorf("managers %v", s.p.Managers)
	}

	s = newCephSite(t, "a", "b", "c")
	s.f.host("c").Monitor.HasOSDs = true
	s.drain("c")
	s.want("a b c") // it still has data
	s.nodes["b"].up = false
	s.f.host("a").Data = &api.DataStatus{Drained: []string{"c"}}
	s.want("a b c") // the quorum needs it
	s.nodes["b"].up = true
	s.want("a")
}

// TestMonitorsAfterRestore adopts the monitors that hosts report, instead of removing them.
func TestMonitorsAfterRestore(t *testing.T) {
	s := newCephSite(t, "a", "b", "c")
	epoch := s.epoch
	s.p = s.p.Clone()
	s.p.Monitors, s.p.Revision = s.p.Monitors[:1], s.p.Revision+1
	votes := s.f.votes
	s.f.votes = nil
	s.settle()
	s.f.votes = votes
	if s.want("a b c"); s.epoch != epoch {
		t.Errorf("the map changed:\n%s", strings.Join(s.log, "\n"))
	}
}

// TestMonitorsConverge lets hosts act, report, fail and leave in any order. No removal may cost the quorum, and the
// monitors end on the voters.
func TestMonitorsConverge(t *testing.T) {
	for seed := range uint64(50) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := newCephSite(t, "a")
		s.log = []string{fmt.Sprint("seed ", seed)}
		next := 'b'
		for range 1500 {
			name := s.f.hosts[random.IntN(len(s.f.hosts))].ID
			switch n := random.IntN(400); {
			case n < 4 && len(s.f.hosts) < 4:
				s.approve(string(next), "controller")
				next++
			case n < 12:
				s.nodes[name].up = !s.nodes[name].up || n < 7
			case n < 13 && len(s.quorum()) == 3 && len(s.p.Monitors.Members()) == 3 && len(s.p.Monitors) == 3:
				s.forget(name)
				s.log = append(s.log, "forget "+name)
			case n < 150:
				s.act(name)
			case n < 330:
				s.heartbeat(name)
			default:
				s.decide()
			}
		}
		var voters []string
		for _, v := range s.f.votes {
			if s.nodes[v.Host].up = true; v.State == api.Voter {
				voters = append(voters, v.Host)
			}
		}
		if s.settle(); len(voters) == 1 && len(s.names) == 1 {
			voters = s.names // one monitor does not follow the vote
		}
		s.want(strings.Join(voters, " "))
	}
}
