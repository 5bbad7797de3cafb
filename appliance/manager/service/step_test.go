package service

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// fullSite extends the model of Ceph's monitors to a new site with Kubernetes, and runs all steps.
type fullSite struct {
	*cephSite
	random   *rand.Rand
	created  bool // the Ceph cluster
	approved int
}

func newFullSite(t *testing.T, seed uint64) *fullSite {
	s := &fullSite{cephSite: newCephSite(t, "a"), random: rand.New(rand.NewPCG(seed, 0)), approved: 1}
	s.f.config.Kubernetes, s.names, s.log = &spec.Kubernetes{}, nil, []string{fmt.Sprint("seed ", seed)}
	s.p = api.FirstPlacement("a", "a", []string{"https://10.0.0.97:7443"})
	s.nodes["a"], s.f.hosts[0].Monitor = &cephNode{up: true, placement: s.p}, nil
	s.reconcile(true)
	return s
}

func (s *fullSite) fail(format string, args ...any) {
	s.t.Helper()
	s.t.Fatalf("%s\n%s\nafter:\n%s", fmt.Sprintf(format, args...), encode(s.p), strings.Join(s.log, "\n"))
}

func encode(v any) string { b, _ := json.Marshal(v); return string(b) }

func (s *fullSite) add() {
	name := string(rune('a' + s.approved))
	s.approved++
	s.approve(name, "controller")
	s.f.host(name).Later = true
	s.log = append(s.log, "approve "+name)
}

// work lets a host act on the placement that it has.
func (s *fullSite) work(id string) {
	n := s.nodes[id]
	if n.up && n.placement.Founder == id && !n.database {
		if s.created {
			s.fail("%s creates a second cluster", id)
		}
		s.created, s.f.cephKeys, n.database, n.joined, s.names = true, true, true, true, []string{id}
		s.log = append(s.log, id+" creates the cluster")
	}
	s.act(id)
}

// report sends a heartbeat with the state that follows from the host's placement.
func (s *fullSite) report(id string) {
	h, p := s.f.host(id), s.nodes[id].placement
	if s.heartbeat(id); !online(h) {
		return
	}
	own := p.Servers.On(id)
	h.Kubernetes = &api.KubernetesStatus{APIServer: own != nil && own.State != api.Leaving, LeaderElection: p.Clustered}
	h.Data, h.Administrative = &api.DataStatus{}, api.Unlocked
	for _, d := range p.Departures {
		if d.State != api.Draining {
			h.Kubernetes.Removed = append(h.Kubernetes.Removed, d.Host)
		}
		if d.State != api.Draining && s.quorum() != nil {
			h.Data.Blocklisted, h.Data.Removed = append(h.Data.Blocklisted, d.Host), append(h.Data.Removed, d.Host)
		}
	}
	if h.Lock != nil {
		h.Administrative = api.Locked
	}
}

// reconcile runs the manager once. Without commit, its transaction is lost.
func (s *fullSite) reconcile(commit bool) {
	s.f.now = s.f.now.Add(stepTimeout / 60)
	for _, name := range s.quorum() {
		s.nodes[name].lastQuorum = s.f.now
	}
	before, next := encode(s.p), s.p.Clone()
	change := step(next, s.f)
	if encode(s.p) != before || (change == "") != (encode(next) == before) && s.p.Revision != 0 {
		s.fail("the change %q does not match %s", change, encode(next))
	}
	if change == "" || !commit {
		return
	}
	s.check(next)
	next.Revision++
	s.p, s.log = next, append(s.log, change)
	if h := s.f.forgotten(next); h != nil {
		if slices.Contains(s.names, h.ID) && s.nodes[h.ID].database {
			s.fail("%s is forgotten with its monitor", h.ID)
		}
		s.forget(h.ID)
	}
}

func (s *fullSite) check(next *api.Placement) {
	if s.p.Revision != 0 && s.p.Founder == "" && next.Founder != "" {
		s.fail("%s becomes a founder again", next.Founder)
	}
	for i, role := range next.Roles() {
		added := slices.DeleteFunc(slices.Clone(*role), func(in api.Instance) bool {
			return slices.Contains(*s.p.Roles()[i], in)
		})
		if len(added) > 1 || !next.Clustered && slices.ContainsFunc(*role, func(in api.Instance) bool {
			return in.Host != "a"
		}) {
			s.fail("the next placement is %s", encode(next))
		}
	}
	if s.p.Clustered && !next.Clustered {
		s.fail("the site is no longer clustered")
	}
}

// disturb makes one random change, of those that an operator would make or that a site survives.
func (s *fullSite) disturb() {
	h := s.f.hosts[s.random.IntN(len(s.f.hosts))]
	n, note := s.nodes[h.ID], func(text string) { s.log = append(s.log, text+" "+h.ID) }
	spare := !n.database || len(s.names) == 3 && len(s.quorum()) == 3 && len(s.p.Monitors.Members()) == 3
	switch choice := s.random.IntN(6); {
	case choice == 0 && len(s.f.hosts) < 4 && s.approved < 20:
		s.add()
	case choice == 1 && n.up && len(s.f.votes) >= 3 && !drains(h):
		s.f.active = h.ID
		note("failover to")
	case h.ID == s.f.active:
	case choice == 2:
		n.up = !n.up
		note("switch the power of")
	case choice == 3 && h.Lock == nil:
		h.Lock = &api.Lock{Forget: true}
		note("drain")
	case choice == 4:
		h.Lock = nil
		note("unlock")
	case choice == 5 && spare && !slices.Contains(s.names, h.ID) == !n.database:
		s.p = s.p.Clone()
		s.p.Revision++
		depart(s.p, api.Departure{Host: h.ID, Name: h.Name, Since: s.f.now})
		s.forget(h.ID)
		note("forget")
	}
}

func (s *fullSite) run(rounds int) {
	for range rounds {
		for _, h := range s.f.hosts {
			s.report(h.ID)
			s.work(h.ID)
		}
		s.reconcile(true)
	}
}

// TestStepConverges runs hosts, operators and a crashing manager in random orders. Each site creates one Ceph cluster,
// changes one instance at a time, and ends with all roles on three controllers.
func TestStepConverges(t *testing.T) {
	for seed := range uint64(40) {
		s := newFullSite(t, seed)
		if seed%4 == 0 { // the founder fails before it starts
			s.add()
			s.add()
			s.f.active, s.f.cephKeys, s.nodes["a"].up = "b", seed%8 == 0, false
		}
		for range 600 {
			id := s.f.hosts[s.random.IntN(len(s.f.hosts))].ID
			switch choice := s.random.IntN(20); {
			case choice < 7:
				s.report(id)
			case choice < 12:
				s.work(id)
			case choice < 19:
				s.reconcile(choice > 13)
			default:
				s.disturb()
			}
		}
		for _, n := range s.nodes {
			n.up = true
		}
		s.run(200)
		for len(s.f.hosts) < 3 {
			s.add()
		}
		s.run(200)
		for _, role := range []api.Instances{s.p.Servers, s.p.Monitors, s.p.Managers[:min(3, len(s.p.Managers))]} {
			if len(role) != 3 || len(role.Members()) != 3 {
				s.fail("a role has the instances %v", role)
			}
		}
		if left := operations(s.p, s.f); len(left) > 0 || s.p.Founder != "" || len(s.quorum()) != 3 {
			s.fail("quorum %v, operations %v", s.quorum(), left)
		}
	}
}
