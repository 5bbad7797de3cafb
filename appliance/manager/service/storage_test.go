package service

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// movingSite is a site whose hosts have addresses in the subnets 10.0.0.0/24 and 10.1.0.0/24.
type movingSite struct{ *cephSite }

func newMovingSite(t *testing.T, hosts ...string) movingSite {
	s := movingSite{newCephSite(t, hosts...)}
	s.setRoles(0, 0)
	s.converge()
	return s
}

func addressIn(subnet int, host string) string { return fmt.Sprintf("10.%d.0.%d", subnet, host[0]) }

func (s movingSite) setRoles(management, storage int) {
	var subnets [2]spec.Subnet
	subnets[management].Roles = []string{spec.RoleManagement}
	subnets[storage].Roles = append(subnets[storage].Roles, spec.RoleStorage)
	for i, h := range s.f.hosts {
		c := *s.f.config
		h.Addresses = []string{addressIn(0, h.ID), addressIn(1, h.ID)}
		c.Network = &spec.Network{Subnets: map[string]spec.Subnet{"old": subnets[0], "new": subnets[1]}}
		c.SubnetAddresses = map[string]string{"old": h.Addresses[0], "new": h.Addresses[1]}
		s.f.configs[h.ID], s.f.votes[i].Peer = &c, "https://"+h.Addresses[management]+":7444"
	}
}

// ordered returns the addresses at which a placement runs the daemons of a host.
func ordered(p *api.Placement, host string) map[string]string {
	return map[string]string{
		spec.RoleStorage:    cmp.Or(p.Monitors.On(host), p.Storage.On(host), &api.Instance{}).Address,
		spec.RoleManagement: p.Managers.On(host).Address,
	}
}

// restart completes the restart of a host's daemons.
func (s movingSite) restart(host string) {
	s.f.host(host).Bound = ordered(s.nodes[host].placement, host)
}

func (s movingSite) converge() {
	s.until(func() bool {
		for _, h := range s.f.hosts {
			s.restart(h.ID)
		}
		return false
	})
}

func (s movingSite) wantAt(management, storage, monitors int) {
	s.t.Helper()
	s.converge()
	for _, h := range s.f.hosts {
		if h.Bound[spec.RoleStorage] != addressIn(storage, h.ID) || len(s.quorum()) != monitors ||
			h.Bound[spec.RoleManagement] != addressIn(management, h.ID) {
			s.t.Fatalf("%s is at %v, the quorum %v, after:\n%s", h.ID, h.Bound, s.quorum(), strings.Join(s.log, "\n"))
		}
	}
}

// TestStorageMoves runs hosts and the site in random order, and reverts the move at a random time in half of the runs.
func TestStorageMoves(t *testing.T) {
	for seed := range 60 {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		hosts := []string{"a", "b", "c", "d"}[:3+seed/2%2]
		s, management, storage, revert := newMovingSite(t, hosts...), random.IntN(2), 1, random.IntN(400)
		s.setRoles(management, storage)
		for n := range 600 {
			if n == revert && seed%2 == 1 {
				management, storage = 0, 0
				s.setRoles(0, 0)
			}
			decide := func(string) { s.decide() }
			[]func(string){s.heartbeat, s.act, s.restart, decide}[random.IntN(4)](hosts[random.IntN(len(hosts))])
			down := slices.DeleteFunc(slices.Clone(hosts),
				func(id string) bool { return maps.Equal(s.f.host(id).Bound, ordered(s.p, id)) })
			if len(down) > 1 || len(s.quorum()) < 2 {
				t.Fatalf("seed %d: %v restart, quorum %v:\n%s", seed, down, s.quorum(), strings.Join(s.log, "\n"))
			}
		}
		if s.wantAt(management, storage, 3); len(moves(s.p, s.f)) > 0 {
			t.Fatalf("seed %d: in progress: %v", seed, moves(s.p, s.f))
		}
	}
}

func TestStorageWaits(t *testing.T) {
	for want, fault := range map[string]func(movingSite){
		"it is offline":      func(s movingSite) { s.nodes["c"].up = false },
		"restore all copies": func(s movingSite) { s.f.host("a").Data = &api.DataStatus{Degraded: true} },
	} {
		s := newMovingSite(t, "a", "b", "c")
		fault(s)
		s.setRoles(1, 1)
		if s.wantAt(0, 0, len(s.quorum())); !strings.Contains(fmt.Sprint(moves(s.p, s.f)), want) {
			t.Errorf("in progress: %v; want %q", moves(s.p, s.f), want)
		}
	}
}

func TestOnlyMonitorMoves(t *testing.T) {
	s := newMovingSite(t, "a", "b")
	b := s.f.host("b")
	b.Components = append(b.Components, api.Component{Name: "kubernetes"})
	s.setRoles(1, 1)
	if s.wantAt(0, 0, 1); !strings.Contains(moves(s.p, s.f)[0].Blocker, "roost host lock b") {
		t.Errorf("in progress: %v", moves(s.p, s.f))
	}
	b.Administrative = api.Locked
	s.wantAt(1, 1, 1)
}

// TestMonitorFollowsAfterTrial replaces the address of one host.
func TestMonitorFollowsAfterTrial(t *testing.T) {
	s := newMovingSite(t, "a", "b", "c")
	b := s.f.host("b")
	s.f.configs["b"].SubnetAddresses["old"], b.Addresses, b.NetworkTrial = "10.0.0.5", []string{"10.0.0.5"}, true
	s.wantAt(0, 0, 3)
	b.NetworkTrial = false
	if s.want("a b c"); s.p.Monitors.On("b").Address != "10.0.0.5" || s.p.Managers.On("b").Address != "10.0.0.5" {
		t.Errorf("the placement is %s", encode(s.p))
	}
}

func TestMonitorsJoinInStorageSubnet(t *testing.T) {
	s := newMovingSite(t, "a")
	s.setRoles(0, 1)
	s.wantAt(0, 1, 1)
	s.approve("b", "controller")
	s.approve("c", "controller")
	s.setRoles(0, 1)
	s.want("a b c")
	if s.wantAt(0, 1, 3); strings.Contains(fmt.Sprint(s.log), "leaves") {
		t.Errorf("a monitor had to move: %q", s.log)
	}
}
