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
	"roost/appliance/manager/service/ceph"
	"roost/appliance/manager/service/site/sitetest"
	"roost/appliance/spec"
)

// movingSite is a site whose hosts have addresses in the subnets 10.0.0.0/24 and 10.1.0.0/24.
type movingSite struct{ *sitetest.Cluster }

func newMovingSite(t *testing.T, hosts ...string) movingSite {
	s := movingSite{sitetest.New(t, ceph.Step, hosts...)}
	s.setRoles(0, 0)
	s.converge()
	return s
}

func addressIn(subnet int, host string) string { return fmt.Sprintf("10.%d.0.%d", subnet, host[0]) }

func (s movingSite) setRoles(management, storage int) {
	var subnets [2]spec.Subnet
	subnets[management].Roles = []string{spec.RoleManagement}
	subnets[storage].Roles = append(subnets[storage].Roles, spec.RoleStorage)
	for i, h := range s.Facts.Hosts {
		c := *s.Facts.Config
		h.Addresses = []string{addressIn(0, h.ID), addressIn(1, h.ID)}
		c.Network = &spec.Network{Subnets: map[string]spec.Subnet{"old": subnets[0], "new": subnets[1]}}
		c.SubnetAddresses = map[string]string{"old": h.Addresses[0], "new": h.Addresses[1]}
		s.Facts.Configs[h.ID] = &c
		s.Facts.Votes[i].Peer = "https://" + h.Addresses[management] + ":7444"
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
	s.Facts.Host(host).Bound = ordered(s.Nodes[host].Placement, host)
}

func (s movingSite) converge() {
	s.Until(func() bool {
		for _, h := range s.Facts.Hosts {
			s.restart(h.ID)
		}
		return false
	})
}

func (s movingSite) wantAt(management, storage, monitors int) {
	s.T.Helper()
	s.converge()
	for _, h := range s.Facts.Hosts {
		if h.Bound[spec.RoleStorage] != addressIn(storage, h.ID) || len(s.Quorum()) != monitors ||
			h.Bound[spec.RoleManagement] != addressIn(management, h.ID) {
			s.T.Fatalf("%s is at %v, the quorum %v, after:\n%s", h.ID, h.Bound, s.Quorum(), strings.Join(s.Log, "\n"))
		}
	}
}

// TestStorageMoves runs hosts and the site in random order, and reverts the move at a random time in half of the runs.
func TestStorageMoves(t *testing.T) {
	for seed := range 60 {
		random := rand.New(rand.NewPCG(uint64(seed), 0))
		hosts := []string{"a", "b", "c", "d"}[:3+seed/2%2]
		s := newMovingSite(t, hosts...)
		management := random.IntN(2)
		storage := 1
		revert := random.IntN(400)
		s.setRoles(management, storage)
		for n := range 600 {
			if n == revert && seed%2 == 1 {
				management = 0
				storage = 0
				s.setRoles(0, 0)
			}
			decide := func(string) { s.Decide() }
			[]func(string){s.Heartbeat, s.Act, s.restart, decide}[random.IntN(4)](hosts[random.IntN(len(hosts))])
			down := slices.DeleteFunc(slices.Clone(hosts),
				func(id string) bool { return maps.Equal(s.Facts.Host(id).Bound, ordered(s.Placement, id)) })
			if len(down) > 1 || len(s.Quorum()) < 2 {
				t.Fatalf("seed %d: %v restart, quorum %v:\n%s", seed, down, s.Quorum(), strings.Join(s.Log, "\n"))
			}
		}
		s.wantAt(management, storage, 3)
		if len(moves(s.Placement, &facts{Facts: s.Facts})) > 0 {
			t.Fatalf("seed %d: in progress: %v", seed, moves(s.Placement, &facts{Facts: s.Facts}))
		}
	}
}

func TestStorageWaits(t *testing.T) {
	for want, fault := range map[string]func(movingSite){
		"it is offline":      func(s movingSite) { s.Nodes["c"].Up = false },
		"restore all copies": func(s movingSite) { s.Facts.Host("a").Data = &api.DataStatus{Degraded: true} },
	} {
		s := newMovingSite(t, "a", "b", "c")
		fault(s)
		s.setRoles(1, 1)
		s.wantAt(0, 0, len(s.Quorum()))
		if !strings.Contains(fmt.Sprint(moves(s.Placement, &facts{Facts: s.Facts})),
			want) {
			t.Errorf("in progress: %v; want %q", moves(s.Placement, &facts{Facts: s.Facts}), want)
		}
	}
}

func TestOnlyMonitorMoves(t *testing.T) {
	s := newMovingSite(t, "a", "b")
	b := s.Facts.Host("b")
	b.Components = append(b.Components, api.Component{Name: "kubernetes"})
	s.setRoles(1, 1)
	s.wantAt(0, 0, 1)
	if !strings.Contains(moves(s.Placement, &facts{Facts: s.Facts})[0].Blocker,
		"roost host lock b") {
		t.Errorf("in progress: %v", moves(s.Placement, &facts{Facts: s.Facts}))
	}
	b.Administrative = api.Locked
	s.wantAt(1, 1, 1)
}

// TestMonitorFollowsAfterTrial replaces the address of one host.
func TestMonitorFollowsAfterTrial(t *testing.T) {
	s := newMovingSite(t, "a", "b", "c")
	b := s.Facts.Host("b")
	s.Facts.Configs["b"].SubnetAddresses["old"] = "10.0.0.5"
	b.Addresses = []string{"10.0.0.5"}
	b.NetworkTrial = true
	s.wantAt(0, 0, 3)
	b.NetworkTrial = false
	s.Want("a b c")
	if s.Placement.Monitors.On("b").Address != "10.0.0.5" ||
		s.Placement.Managers.On("b").Address != "10.0.0.5" {
		t.Errorf("the placement is %s", sitetest.Encode(s.Placement))
	}
}

func TestMonitorsJoinInStorageSubnet(t *testing.T) {
	s := newMovingSite(t, "a")
	s.setRoles(0, 1)
	s.wantAt(0, 1, 1)
	s.Approve("b", "controller")
	s.Approve("c", "controller")
	s.setRoles(0, 1)
	s.Want("a b c")
	s.wantAt(0, 1, 3)
	if strings.Contains(fmt.Sprint(s.Log), "leaves") {
		t.Errorf("a monitor had to move: %q", s.Log)
	}
}
