package service

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/manager/service/ceph"
	"roost/appliance/manager/service/site"
	"roost/appliance/manager/service/site/sitetest"
	"roost/appliance/spec"
)

// fullSite extends the model of Ceph's monitors to a new site with Kubernetes, and runs all steps.
type fullSite struct {
	*sitetest.Cluster
	random   *rand.Rand
	created  bool // the Ceph cluster
	approved int
}

func newFullSite(t *testing.T, seed uint64) *fullSite {
	s := &fullSite{Cluster: sitetest.New(t, ceph.Step, "a"), random: rand.New(rand.NewPCG(seed, 0)), approved: 1}
	s.Facts.Config.Kubernetes = &spec.Kubernetes{}
	s.MonitorMap = nil
	s.Log = []string{fmt.Sprint("seed ", seed)}
	s.Placement = api.FirstPlacement("a", "a", []string{"https://10.0.0.97:7443"})
	s.Nodes["a"] = &sitetest.Node{Up: true, Placement: s.Placement}
	s.Facts.Hosts[0].Monitor = nil
	s.reconcile(true)
	return s
}

func (s *fullSite) fail(format string, args ...any) {
	s.T.Helper()
	s.T.Fatalf("%s\n%s\nafter:\n%s", fmt.Sprintf(format, args...), sitetest.Encode(s.Placement),
		strings.Join(s.Log, "\n"))
}

func (s *fullSite) add() {
	name := string(rune('a' + s.approved))
	s.approved++
	s.Approve(name, "controller")
	s.Facts.Host(name).Later = true
	s.Log = append(s.Log, "approve "+name)
}

// work lets a host act on the placement that it has.
func (s *fullSite) work(id string) {
	n := s.Nodes[id]
	if n.Up && n.Placement.Founder == id && !n.Database {
		if s.created {
			s.fail("%s creates a second cluster", id)
		}
		s.created = true
		s.Facts.CephKeys = true
		n.Database = true
		n.Joined = true
		s.MonitorMap = []string{id}
		s.Log = append(s.Log, id+" creates the cluster")
	}
	s.Act(id)
}

// report sends a heartbeat with the state that follows from the host's placement.
func (s *fullSite) report(id string) {
	h := s.Facts.Host(id)
	p := s.Nodes[id].Placement
	s.Heartbeat(id)
	if !site.Online(h) {
		return
	}
	own := p.Servers.On(id)
	h.Kubernetes = &api.KubernetesStatus{APIServer: own != nil && own.State != api.Leaving, LeaderElection: p.Clustered}
	h.Data = &api.DataStatus{}
	h.Administrative = api.Unlocked
	for _, d := range p.Departures {
		if d.State != api.Draining {
			h.Kubernetes.Removed = append(h.Kubernetes.Removed, d.Host)
		}
		if d.State != api.Draining && s.Quorum() != nil {
			h.Data.Blocklisted = append(h.Data.Blocklisted, d.Host)
			h.Data.Removed = append(h.Data.Removed, d.Host)
		}
	}
	if h.Lock != nil {
		h.Administrative = api.Locked
	}
}

// reconcile runs the manager once. Without commit, its transaction is lost.
func (s *fullSite) reconcile(commit bool) {
	s.Facts.Now = s.Facts.Now.Add(site.StepTimeout / 60)
	for _, name := range s.Quorum() {
		s.Nodes[name].LastQuorum = s.Facts.Now
	}
	before := sitetest.Encode(s.Placement)
	next := s.Placement.Clone()
	change := step(next, &facts{Facts: s.Facts}).description
	if sitetest.Encode(s.Placement) != before ||
		(change == "") != (sitetest.Encode(next) == before) && s.Placement.Revision != 0 {
		s.fail("the change %q does not match %s", change, sitetest.Encode(next))
	}
	if change == "" || !commit {
		return
	}
	s.check(next)
	next.Revision++
	s.Placement = next
	s.Log = append(s.Log, change)
	if h := forgotten(next, s.Facts); h != nil {
		if slices.Contains(s.MonitorMap, h.ID) && s.Nodes[h.ID].Database {
			s.fail("%s is forgotten with its monitor", h.ID)
		}
		s.Forget(h.ID)
	}
}

func (s *fullSite) check(next *api.Placement) {
	if s.Placement.Revision != 0 && s.Placement.Founder == "" && next.Founder != "" {
		s.fail("%s becomes a founder again", next.Founder)
	}
	for i, role := range next.Roles() {
		added := slices.DeleteFunc(slices.Clone(*role), func(in api.Instance) bool {
			return slices.Contains(*s.Placement.Roles()[i], in)
		})
		if len(added) > 1 || !next.Clustered && slices.ContainsFunc(*role, func(in api.Instance) bool {
			return in.Host != "a"
		}) {
			s.fail("the next placement is %s", sitetest.Encode(next))
		}
	}
	if s.Placement.Clustered && !next.Clustered {
		s.fail("the site is no longer clustered")
	}
}

// disturb makes one random change, of those that an operator would make or that a site survives.
func (s *fullSite) disturb() {
	h := s.Facts.Hosts[s.random.IntN(len(s.Facts.Hosts))]
	n := s.Nodes[h.ID]
	note := func(text string) { s.Log = append(s.Log, text+" "+h.ID) }
	spare := !n.Database || len(s.MonitorMap) == 3 && len(s.Quorum()) == 3 && len(s.Placement.Monitors.Members()) == 3
	switch choice := s.random.IntN(6); {
	case choice == 0 && len(s.Facts.Hosts) < 4 && s.approved < 20:
		s.add()
	case choice == 1 && n.Up && len(s.Facts.Votes) >= 3 && !site.Drains(h):
		s.Facts.Active = h.ID
		note("failover to")
	case h.ID == s.Facts.Active:
	case choice == 2:
		n.Up = !n.Up
		note("switch the power of")
	case choice == 3 && h.Lock == nil:
		h.Lock = &api.Lock{Forget: true}
		note("drain")
	case choice == 4:
		h.Lock = nil
		note("unlock")
	case choice == 5 && spare && !slices.Contains(s.MonitorMap, h.ID) == !n.Database:
		s.Placement = s.Placement.Clone()
		s.Placement.Revision++
		depart(s.Placement, api.Departure{Host: h.ID, Name: h.Name, Since: s.Facts.Now})
		s.Forget(h.ID)
		note("forget")
	}
}

func (s *fullSite) run(rounds int) {
	for range rounds {
		for _, h := range s.Facts.Hosts {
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
			s.Facts.Active = "b"
			s.Facts.CephKeys = seed%8 == 0
			s.Nodes["a"].Up = false
		}
		for range 600 {
			id := s.Facts.Hosts[s.random.IntN(len(s.Facts.Hosts))].ID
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
		for _, n := range s.Nodes {
			n.Up = true
		}
		s.run(200)
		for len(s.Facts.Hosts) < 3 {
			s.add()
		}
		s.run(200)
		for _, role := range []api.Instances{s.Placement.Servers, s.Placement.Monitors,
			s.Placement.Managers[:min(3, len(s.Placement.Managers))]} {
			if len(role) != 3 || len(role.Members()) != 3 {
				s.fail("a role has the instances %v", role)
			}
		}
		if left := operations(s.Placement, &facts{Facts: s.Facts}); len(left) > 0 || s.Placement.Founder != "" ||
			len(s.Quorum()) != 3 {
			s.fail("quorum %v, operations %v", s.Quorum(), left)
		}
	}
}

// TestStepIncludesCeph checks that the version of Ceph is recorded, and that its upgrade is among the operations.
func TestStepIncludesCeph(t *testing.T) {
	s := sitetest.New(t, ceph.Step, "a")
	a := s.Facts.Host("a")
	a.Software.Running = sitetest.WithCeph("20")
	a.CephInherited = "19"
	f := &facts{Facts: s.Facts}
	converge(s.Placement, f, describeStep)
	pending := func(o api.Operation) bool { return o.Kind == api.PendingUpgrade }
	if list := operations(s.Placement, f); s.Placement.Ceph.Series != "19" || !slices.ContainsFunc(list, pending) {
		t.Errorf("version %+v, operations %+v", s.Placement.Ceph, list)
	}
}

func describeStep(p *api.Placement, f *facts) string { return step(p, f).description }

func TestRoutineSteps(t *testing.T) {
	f := &facts{Facts: &site.Facts{Active: "b"}}
	for _, p := range []*api.Placement{{}, {Revision: 1, Clustered: true, Active: "a"}} {
		if change := step(p, f); change.description == "" || !change.routine {
			t.Errorf("revision %d: got %+v, want a routine change", p.Revision, change)
		}
	}
}
