package redundancy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/scenario"
)

// world is a simulated site. Unlike the model it has the location of each replica, and decides by trying a failure.
type world struct {
	hosts       []string // the controllers come first
	controllers int
	voters      []string
	servers     []string // also the managers
	monitors    []string
	dns         []string
	osds        map[string]int
	address     bool

	copies, least, perHost int
	groups                 [][]string // hosts of the replicas of each placement group

	down, restarting []string
}

func randomWorld(random *rand.Rand) *world {
	w := &world{controllers: 1 + random.IntN(3), osds: map[string]int{}, address: random.IntN(2) == 0}
	for i := range w.controllers + random.IntN(3) {
		name := fmt.Sprint("host-", i)
		w.hosts = append(w.hosts, name)
		w.osds[name] = random.IntN(3)
		switch random.IntN(8) {
		case 0:
			w.down = append(w.down, name)
		case 1:
			w.restarting = append(w.restarting, name)
		}
	}
	w.osds[w.hosts[0]]++
	w.voters = w.hosts[:1]
	w.servers = w.hosts[:1]
	w.monitors = w.hosts[:1]
	if w.controllers > 1 && len(w.hosts) > 2 { // the third is a controller or a witness
		w.voters = w.hosts[:3]
		w.servers = w.hosts[:1+random.IntN(w.controllers)]
		w.monitors = w.hosts[:1+random.IntN(w.controllers)]
	}
	w.dns = slices.Compact([]string{w.hosts[0], w.hosts[random.IntN(len(w.hosts))]})
	w.place(random)
	return w
}

// place chooses a CRUSH rule, and creates a placement group for each distribution that it allows.
func (w *world) place(random *rand.Rand) {
	for w.groups == nil {
		w.copies = 1 + random.IntN(4)
		w.least = max(w.copies-w.copies/2, min(w.copies, 2))
		w.perHost = []int{1, min(2, w.copies), w.copies}[random.IntN(3)]
		var fill func(hosts, group []string)
		fill = func(hosts, group []string) {
			if len(group) == w.copies {
				w.groups = append(w.groups, group)
				return
			}
			for n := 0; len(hosts) > 0 && n <= min(w.perHost, w.osds[hosts[0]], w.copies-len(group)); n++ {
				fill(hosts[1:], slices.Concat(group, slices.Repeat(hosts[:1], n)))
			}
		}
		fill(w.hosts, nil)
	}
}

func without(hosts, lost []string) int {
	return len(slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return slices.Contains(lost, h) }))
}

// fewest returns the smallest number of replicas that any placement group has without some hosts.
func (w *world) fewest(lost []string) int {
	n := w.copies
	for _, group := range w.groups {
		n = min(n, without(group, lost))
	}
	return n
}

// works reports whether a service works without some hosts.
func (w *world) works(service string, lost []string) bool {
	store := 2*without(w.voters, lost) > len(w.voters)
	monitors := 2*without(w.monitors, lost) > len(w.monitors)
	server := without(w.servers, lost) > 0
	data := monitors && w.fewest(lost) >= w.least
	address := store || !w.address
	return map[string]bool{
		"site": store, "kubernetes": store && server, "dns": without(w.dns, lost) > 0, "ingress": server && address,
		"ceph-monitors": monitors, "ceph-data": data, "cephfs": data && server, "s3": data && server && address,
	}[service]
}

func instances(hosts []string) (list api.Instances) {
	for _, h := range hosts {
		list = append(list, api.Instance{Host: h, Name: h, State: api.Joined})
	}
	return list
}

// topology returns the records of the world, after all hosts have reported.
func (w *world) topology() *api.Topology {
	t := &api.Topology{
		Placement: &api.Placement{
			Revision: 1, Clustered: true, Servers: instances(w.servers), Managers: instances(w.servers),
			Monitors: instances(w.monitors),
		},
		Config: &spec.Config{},
	}
	t.Config.Ceph = (&spec.Ceph{Copies: w.copies, Files: true, Objects: true})
	if w.address {
		t.Config.SiteAddresses = []string{"10.77.0.10/24"}
	}
	for i, name := range w.hosts {
		h := w.record(name)
		h.Personality = "worker"
		if i < w.controllers {
			h.Personality = "controller"
		}
		t.Hosts = append(t.Hosts, h)
		if v := (api.Member{Host: name, Name: name, State: api.Learner}); i < max(w.controllers, len(w.voters)) {
			if i < len(w.voters) {
				v.State = api.Voter
			}
			if offline(h) {
				v.UnreachableSince = time.Unix(1, 0)
			}
			t.Members = append(t.Members, v)
		}
		for range w.osds[name] {
			t.Config.Ceph.Disks = append(t.Config.Ceph.Disks, spec.CephDisk{Host: name})
		}
	}
	t.Hosts[0].Kubernetes.DNS = w.dns
	data := t.Hosts[0].Data
	data.Replicas = w.copies
	data.MinReplicas = w.least
	data.ReplicasPerHost = w.perHost
	data.Degraded = w.fewest(w.down) < w.copies
	data.Inactive = w.fewest(w.down) < w.least
	data.Hosts = slices.DeleteFunc(slices.Clone(w.hosts), func(h string) bool { return w.osds[h] == 0 })
	return t
}

func (w *world) record(name string) *api.Host {
	h := &api.Host{
		ID: name, Name: name, Phase: api.InService,
		Components: []api.Component{{Name: api.Kubernetes, State: api.Ready}, {Name: api.Ceph, State: api.Ready}},
	}
	h.Availability = api.Available
	h.Kubernetes = &api.KubernetesStatus{APIServer: w.works("site", w.down), Ingress: true}
	h.Monitor = &api.MonitorStatus{Exists: true, Running: true, InQuorum: w.works("ceph-monitors", w.down)}
	h.Data = &api.DataStatus{OSDs: w.osds[name]}
	if slices.Contains(w.down, name) {
		h.Availability = api.Offline
	} else if slices.Contains(w.restarting, name) {
		h.Restart = &api.Restart{}
	}
	return h
}

// check returns how a reported service contradicts the world, or "".
func (w *world) check(s api.Service) string {
	// The model may be pessimistic while replicas are missing or hosts restart.
	storage := slices.Contains([]string{"ceph-data", "cephfs", "s3"}, s.Name)
	exact := len(w.restarting) == 0 && (!storage || len(w.down) == 0)
	works := w.works(s.Name, w.down)
	switch {
	case s.State == api.Unknown, works != (s.State != api.Down):
		return fmt.Sprint("works: ", works)
	case (s.State != api.Up || len(s.StopsWithout) > 0) && (s.Reason == "" || s.Remedy == ""):
		return "no advice"
	case len(w.down) == 0 && s.State != api.Up:
		return "all hosts work"
	}
	later := slices.Concat(w.down, w.restarting)
	for _, h := range w.hosts {
		if slices.Contains(w.down, h) {
			continue
		}
		lost := append(slices.Clone(w.down), h)
		stops := !w.works(s.Name, lost) || w.works(s.Name, later) && !w.works(s.Name, append(later, h))
		if listed := slices.Contains(s.StopsWithout, h); works && stops != listed && (stops || exact) {
			return fmt.Sprint("stops without ", h, ": ", stops)
		}
		loses := s.Name == "ceph-data" && slices.ContainsFunc(w.groups, func(group []string) bool {
			return without(group, w.down) > 0 && without(group, lost) == 0
		})
		if listed := slices.Contains(s.LosesDataWithout, h); loses != listed && (loses || exact) {
			return fmt.Sprint("loses data without ", h, ": ", loses)
		}
	}
	return ""
}

// TestServicesAgreeWithFailures compares the reported effect of each host's loss with the simulated one.
func TestServicesAgreeWithFailures(t *testing.T) {
	random := rand.New(rand.NewPCG(scenario.Seed(t), 31))
	seen := map[string]bool{}
	for range 5000 {
		w := randomWorld(random)
		for _, s := range New(w.topology()).Services() {
			if wrong := w.check(s); wrong != "" {
				t.Fatalf("%s\nreported: %+v\nworld: %+v", wrong, s, *w)
			}
			seen[fmt.Sprint(s.Name, s.State, len(s.StopsWithout) > 0)] = true
		}
	}
	for _, name := range strings.Fields("site kubernetes dns ingress ceph-monitors ceph-data cephfs s3") {
		for _, state := range []string{"upfalse", "uptrue", "degradedtrue", "downfalse"} {
			if !seen[name+state] {
				t.Errorf("no world had %s in the state %s", name, state)
			}
		}
	}
}
