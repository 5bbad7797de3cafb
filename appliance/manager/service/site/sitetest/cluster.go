// Package sitetest simulates hosts that follow a placement of Ceph's monitors.
package sitetest

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/appliance/spec"
	"roost/images"
)

// Cluster is a model of hosts that follow the placement as component/ceph does, and of the monitor map that they
// change. A host's ID is its name.
type Cluster struct {
	step       func(*api.Placement, *site.Facts) string
	T          *testing.T
	Placement  *api.Placement
	Facts      *site.Facts
	Nodes      map[string]*Node
	MonitorMap []string // the monitor map
	Epoch      int
	Log        []string
}

type Node struct {
	Up, Database, Joined bool // joined: the database has been in the map
	Placement            *api.Placement
	LastQuorum           time.Time
}

// New returns a site of controllers whose first one has created the cluster. step chooses its changes.
func New(t *testing.T, step func(*api.Placement, *site.Facts) string, hosts ...string) *Cluster {
	config := &spec.Config{Shared: spec.Shared{Components: spec.Components{Ceph: &spec.Ceph{}}}}
	s := &Cluster{T: t, step: step, Nodes: map[string]*Node{}, MonitorMap: []string{"a"}, Epoch: 1,
		Placement: api.FirstPlacement("a", "a", []string{"https://10.0.0.97:7443"}),
		Facts:     &site.Facts{Now: time.Unix(1e9, 0), Active: "a", Config: config, Configs: map[string]*spec.Config{}}}
	s.Placement.Revision = 1
	for _, name := range hosts {
		s.Approve(name, "controller")
	}
	s.Nodes["a"].Database = true
	s.Nodes["a"].Joined = true
	s.Converge()
	return s
}

// Approve adds a host. Three members of the store vote, or else the first.
func (s *Cluster) Approve(name string, personality api.Personality) {
	h := &api.Host{ID: name, Name: name, Phase: api.InService, Personality: personality,
		Components: []api.Component{{Name: "ceph", State: api.Ready}}}
	s.Facts.Hosts = append(s.Facts.Hosts, h)
	s.Facts.Configs[name] = s.Facts.Config
	s.Nodes[name] = &Node{Up: true, Placement: s.Placement}
	s.Facts.Votes = append(s.Facts.Votes,
		&api.Member{Host: name, Name: name, Peer: fmt.Sprintf("https://10.0.0.%d:7444", name[0])})
	s.elect()
}

func (s *Cluster) elect() {
	for i, v := range s.Facts.Votes {
		v.State = api.Learner
		if i == 0 || i < 3 && len(s.Facts.Votes) >= 3 {
			v.State = api.Voter
		}
	}
}

func (s *Cluster) Forget(name string) {
	s.Facts.Hosts = slices.DeleteFunc(s.Facts.Hosts, func(h *api.Host) bool { return h.ID == name })
	s.Facts.Votes = slices.DeleteFunc(s.Facts.Votes, func(v *api.Member) bool { return v.Host == name })
	delete(s.Nodes, name)
	s.elect()
}

func (s *Cluster) Drain(name string) {
	s.Placement = s.Placement.Clone()
	s.Placement.Revision++
	s.Placement.Departures = append(s.Placement.Departures,
		api.Departure{Host: name, Name: name, State: api.Draining, Since: s.Facts.Now})
}

// Quorum returns the monitors that form one.
func (s *Cluster) Quorum() []string {
	running := slices.DeleteFunc(slices.Clone(s.MonitorMap), func(name string) bool {
		n := s.Nodes[name]
		return n == nil || !n.Up || !n.Database || !n.Joined
	})
	if len(running) <= len(s.MonitorMap)/2 {
		return nil
	}
	return running
}

// Act lets a host take one step by the placement that it has.
func (s *Cluster) Act(name string) {
	n := s.Nodes[name]
	quorum := s.Quorum()
	own := n.Placement.Monitors.On(name)
	keeps := own != nil && own.State != api.Leaving
	inMap := slices.Contains(s.MonitorMap, name)
	leaves := func(name string) bool {
		return slices.ContainsFunc(n.Placement.Monitors, func(in api.Instance) bool {
			return in.Name == name && in.State == api.Leaving
		})
	}
	i := slices.IndexFunc(s.MonitorMap, leaves)
	left := slices.DeleteFunc(slices.Clone(quorum), leaves)
	switch {
	case !n.Up:
	case quorum != nil && keeps && !n.Database:
		n.Database = true
		n.Joined = inMap
	case quorum != nil && !keeps && !inMap && (n.Joined || !n.Database || s.Epoch%2 == 0):
		n.Database = false
		n.Joined = false
	case quorum != nil && n.Database && !n.Joined && !inMap:
		s.MonitorMap = append(s.MonitorMap, name)
		n.Joined = true
		s.Epoch++
	case i >= 0 && keeps && inMap && n.Database && (len(s.MonitorMap) == 2 && s.stalled(name) ||
		len(left) > (len(s.MonitorMap)-1)/2 && left[0] == name):
		s.MonitorMap = slices.Delete(slices.Clone(s.MonitorMap), i, i+1)
		s.Epoch++
		if s.Quorum() == nil {
			s.T.Fatalf("%s removes a monitor that the quorum needs: %s", name, strings.Join(s.Log, "\n"))
		}
	}
}

func (s *Cluster) stalled(name string) bool {
	return s.Quorum() == nil && s.Facts.Now.Sub(s.Nodes[name].LastQuorum) >= time.Minute
}

// Heartbeat reports a host's state, and gives it the placement.
func (s *Cluster) Heartbeat(name string) {
	n := s.Nodes[name]
	h := s.Facts.Host(name)
	h.Availability = api.Offline
	if !n.Up {
		return
	}
	m := &api.MonitorStatus{Exists: n.Database, Running: n.Database &&
		(!n.Joined || slices.Contains(s.MonitorMap, name)),
		Eligible: h.Personality.RunsControlPlane() || s.Facts.Configs[name].Ceph.Monitor,
		InQuorum: slices.Contains(s.Quorum(), name), HasOSDs: h.Monitor != nil && h.Monitor.HasOSDs}
	if m.Running {
		m.Map = s.MonitorMap
		m.Epoch = s.Epoch
		m.Stalled = s.stalled(name)
	}
	h.Availability = api.Available
	h.Monitor = m
	h.Placement = n.Placement.Revision
	n.Placement = s.Placement
}

func (s *Cluster) Decide() {
	s.Facts.Now = s.Facts.Now.Add(5 * time.Second)
	for _, name := range s.Quorum() {
		s.Nodes[name].LastQuorum = s.Facts.Now
	}
	next := s.Placement.Clone()
	change := s.step(next, s.Facts)
	if change == "" {
		return
	}
	next.Revision++
	s.Placement = next
	s.Log = append(s.Log, change)
	joining := slices.DeleteFunc(slices.Clone(next.Monitors),
		func(in api.Instance) bool { return in.State != api.Joining })
	if len(joining) > 1 || len(next.Monitors) > 1 && !next.Clustered {
		s.T.Fatalf("monitors %v after:\n%s", next.Monitors, strings.Join(s.Log, "\n"))
	}
}

// Until runs the site in order until a condition holds, for at most half an hour.
func (s *Cluster) Until(done func() bool) {
	for range 360 {
		for _, h := range s.Facts.Hosts {
			s.Heartbeat(h.ID)
			s.Act(h.ID)
			if done() {
				return
			}
		}
		s.Decide()
		if done() {
			return
		}
	}
}

func (s *Cluster) Converge() { s.Until(func() bool { return false }) }

// Want requires the members of the placement and the quorum to be these monitors.
func (s *Cluster) Want(names string) {
	s.T.Helper()
	s.Converge()
	var placed []string
	for _, in := range s.Placement.Monitors.Members() {
		placed = append(placed, in.Name)
	}
	for _, list := range [][]string{placed, s.MonitorMap} {
		if got := strings.Join(slices.Sorted(slices.Values(list)), " "); got != names ||
			len(s.Placement.Monitors) != len(placed) || s.Quorum() == nil {
			s.T.Fatalf("monitors %v, map %v, quorum %v, want %s, after:\n%s", s.Placement.Monitors, s.MonitorMap,
				s.Quorum(), names,
				strings.Join(s.Log, "\n"))
		}
	}
}

func WithCeph(series string) *api.Release {
	return &api.Release{Declaration: images.Declare([]images.Component{{Name: "ceph", Version: series + ".2.4"}})}
}

func Encode(v any) string { b, _ := json.Marshal(v); return string(b) }
