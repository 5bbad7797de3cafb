package service

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/service/site"
	"roost/appliance/spec"
)

// serverSite simulates controllers that act on the placement that they last received.
type serverSite struct {
	facts
	placement *api.Placement
	stored    map[string]*api.Placement // by host ID
}

// newServerSite returns a site of voting controllers a, b and so on. The first is the only server.
func newServerSite(controllers int) *serverSite {
	s := &serverSite{
		facts:     facts{Facts: &site.Facts{Active: "a", Configs: map[string]*spec.Config{}}},
		placement: api.FirstPlacement("a", "a", []string{"https://a:7443"}), stored: map[string]*api.Placement{},
	}
	for i := range controllers {
		id := string(rune('a' + i))
		h := &api.Host{ID: id, Name: id, Phase: api.InService, Personality: "controller"}
		s.Hosts = append(s.Hosts, h)
		s.Votes = append(s.Votes, &api.Member{Host: id, Name: id, Peer: "https://" + id + ":2380", State: api.Voter})
		s.Configs[id] = &spec.Config{}
		s.Configs[id].Kubernetes = &spec.Kubernetes{}
		s.heartbeat(h)
	}
	s.Config = s.Configs["a"]
	return s
}

func (s *serverSite) heartbeat(h *api.Host) {
	p := s.placement.Clone()
	s.stored[h.ID] = p
	h.Availability = api.Available
	h.Kubernetes = nil
	if s.Configs[h.ID].Kubernetes != nil {
		own := p.Servers.On(h.ID)
		h.Kubernetes = &api.KubernetesStatus{APIServer: own != nil && own.State != api.Leaving,
			LeaderElection: p.Clustered}
	}
}

// converge runs the manager and the hosts that are online until nothing changes, and returns the servers.
func (s *serverSite) converge() (text string) {
	for changed := true; changed; changed = stepServers(s.placement, &s.facts) != "" {
		for _, h := range s.Hosts {
			if site.Online(h) {
				s.heartbeat(h)
			}
		}
	}
	for _, in := range s.placement.Servers {
		text += fmt.Sprintf("%s:%s ", in.Host, in.State)
	}
	return text
}

func (s *serverSite) forget(id string) {
	s.Hosts = slices.DeleteFunc(s.Hosts, func(h *api.Host) bool { return h.ID == id })
	s.Votes = slices.DeleteFunc(s.Votes, func(v *api.Member) bool { return v.Host == id })
}

func TestServers(t *testing.T) {
	const all = "a:member b:member c:member "
	drain := func(s *serverSite) { s.placement.Departures = []api.Departure{{Host: "a", State: api.Draining}} }
	learners := func(s *serverSite) {
		s.Votes[1].State = api.Learner
		s.Votes[2].State = api.Learner
	}
	disable := func(s *serverSite) {
		for _, c := range s.Configs {
			c.Kubernetes = nil
		}
	}
	disableFirst := func(s *serverSite) { s.Configs["a"].Kubernetes = nil }
	offline := func(s *serverSite) { s.Hosts[0].Availability = api.Offline }
	forget := func(s *serverSite) { s.placement.Clustered = true; s.forget("a") }
	trial := func(s *serverSite) { s.Hosts[2].Software.Trial = true }
	grow := func(s *serverSite) { s.converge() }
	type events = []func(*serverSite)
	for name, test := range map[string]struct {
		events events
		want   string
	}{
		"growth":                    {nil, all},
		"learners":                  {events{learners}, "a:member "},
		"a release on trial":        {events{trial}, "a:member b:member "},
		"no Kubernetes":             {events{disable}, "a:member "},
		"Kubernetes is disabled":    {events{grow, disable}, all},
		"disabled on the first":     {events{disableFirst}, "b:member c:member "},
		"the only server is down":   {events{offline}, "a:member b:joining c:joining "},
		"and then forgotten":        {events{offline, grow, forget}, "b:member c:member "},
		"forgotten before growth":   {events{forget}, "b:member c:member "},
		"a server is down":          {events{grow, offline}, all},
		"votes are lost":            {events{grow, learners}, "a:member "},
		"votes are unknown":         {events{grow, func(s *serverSite) { s.Votes = nil }}, all},
		"drain":                     {events{grow, drain}, "b:member c:member "},
		"drain without a successor": {events{learners, drain}, "a:member "},
		"drain without Kubernetes":  {events{disable, drain}, ""},
	} {
		s := newServerSite(3)
		for _, event := range test.events {
			event(s)
		}
		if got := s.converge(); got != test.want || len(s.placement.Servers) > 1 && !s.placement.Clustered {
			t.Errorf("%s: got %q, clustered %v, want %q", name, got, s.placement.Clustered, test.want)
		}
	}
}

// TestServersInAnyOrder never runs a scheduler without election beside another, and never loses the last member.
func TestServersInAnyOrder(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		s := newServerSite(3)
		for range 100 {
			i := random.IntN(len(s.Hosts))
			switch random.IntN(8) {
			case 0:
				s.Hosts[i].Availability = api.Offline // it may still be running
			case 1:
				s.Votes[i].State = []api.State{api.Learner, api.Voter, api.Voter}[random.IntN(3)]
			case 2, 3, 4:
				s.heartbeat(s.Hosts[i])
			default:
				stepServers(s.placement, &s.facts)
			}
			schedulers := 0
			unelected := false
			for id, p := range s.stored {
				if p.Servers.Members().Has(id) {
					schedulers++
					unelected = unelected || !p.Clustered
				}
			}
			if schedulers > 1 && unelected || len(s.placement.Servers.Members()) == 0 {
				t.Fatalf("seed %d: %d schedulers with %+v", seed, schedulers, s.placement.Servers)
			}
		}
		for i, h := range s.Hosts {
			s.Votes[i].State = api.Voter
			s.heartbeat(h)
		}
		if got := s.converge(); len(s.placement.Servers.Members()) != 3 {
			t.Fatalf("seed %d: ends with %s", seed, got)
		}
	}
}
