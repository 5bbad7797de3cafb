package replication

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
	"roost/appliance/spec"
)

// hostsWith returns hosts a, b and so on, with the given numbers of disks of 100 bytes.
func hostsWith(disks ...int) (list []Host) {
	for i, n := range disks {
		list = append(list, Host{Name: string(rune('a' + i)), OSDs: n, Capacity: int64(100 * n)})
	}
	return list
}

func TestGrowth(t *testing.T) {
	type r = Scheme
	later := []string{"z"}
	for name, test := range map[string]struct {
		growth
		want   Scheme
		reason string
	}{
		"one host":             {growth{r{3, 0}, 3, hostsWith(3), 1, nil}, r{3, 0}, ""},
		"two hosts":            {growth{r{2, 0}, 2, hostsWith(2, 1), 1, nil}, r{2, 1}, ""},
		"two hosts, 3 copies":  {growth{r{3, 0}, 3, hostsWith(3, 1), 1, nil}, r{3, 2}, ""},
		"two hosts, 4 copies":  {growth{r{2, 1}, 4, hostsWith(2, 2), 1, nil}, r{4, 2}, ""},
		"three hosts":          {growth{r{3, 2}, 3, hostsWith(3, 1, 1), 79, nil}, r{3, 1}, ""},
		"one copy stays":       {growth{r{1, 0}, 1, hostsWith(1, 1, 1), 1, nil}, r{1, 0}, ""},
		"one copy is raised":   {growth{r{1, 0}, 3, hostsWith(1, 1, 1), 1, nil}, r{3, 1}, ""},
		"a host is too small":  {growth{r{3, 0}, 3, hostsWith(9, 1, 9), 80, nil}, r{3, 0}, "b would be more than"},
		"a host was removed":   {growth{r{3, 1}, 3, hostsWith(3, 3), 1, nil}, r{3, 1}, ""},
		"more than hosts":      {growth{r{3, 1}, 4, hostsWith(1, 1, 1), 1, nil}, r{3, 1}, "or set copies: 3"},
		"more than fit":        {growth{r{1, 0}, 3, hostsWith(3), 100, nil}, r{1, 0}, "add disks, or set copies: 2"},
		"never back to a host": {growth{r{2, 1}, 3, hostsWith(3), 1, nil}, r{2, 1}, "3 hosts with disks, not 1"},
		"lowered":              {growth{r{4, 2}, 2, hostsWith(2, 2), 190, nil}, r{2, 1}, ""},
		"new site":             {growth{r{}, 3, nil, 0, nil}, r{3, 0}, ""},
		"new site, no OSD":     {growth{r{}, 3, nil, 0, later}, r{1, 0}, "host z has no OSD yet"},
		"new site, two hosts":  {growth{r{1, 0}, 3, hostsWith(1, 1), 0, later}, r{2, 1}, "host z has no OSD yet"},
		"new site, complete":   {growth{r{2, 1}, 3, hostsWith(1, 1, 1), 0, nil}, r{3, 1}, ""},
		"a disk is down": {
			growth{r{2, 0}, 2, append(hostsWith(2), Host{"b", 1, 1, 100}), 1, nil},
			r{2, 0}, "host b has an OSD that is down",
		},
	} {
		got := test.next()
		reason := fmt.Sprint(got.Short, got.Waiting)
		if got.Scheme != test.want || !strings.Contains(reason, test.reason) ||
			test.reason == "" && reason != "<nil> <nil>" {
			t.Errorf("%s: got %+v: %s", name, got.Scheme, reason)
		}
	}
}

// TestGrowthProperties changes the hosts and the configured copies at random.
func TestGrowthProperties(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		g := growth{copies: 1 + random.IntN(5)}
		for range 20 {
			disks := make([]int, random.IntN(5))
			for i := range disks {
				disks[i] = 1 + random.IntN(3)
			}
			g.hosts = hostsWith(disks...)
			g.stored = random.Int64N(120)
			g.awaited = make([]string, random.IntN(2))
			if random.IntN(4) == 0 {
				g.copies = 1 + random.IntN(5)
			}
			before := g.current
			after := g.next().Scheme
			switch {
			case after.Copies < 1 || after.Copies > g.copies || after.Copies < min(before.Copies, g.copies):
				t.Fatalf("%+v: %d copies", g, after.Copies)
			case after.Copies <= before.Copies && after.Limit() > before.Limit():
				t.Fatalf("%+v: the rule went back to %+v", g, after)
			case before.spread() && after.Copies >= before.Copies && !after.spread():
				t.Fatalf("%+v: all replicas may be on one host with %+v", g, after)
			case before.Copies > 0 && after.Copies >= before.Copies && after != before &&
				after.Check(g.hosts, g.stored) != nil:
				t.Fatalf("%+v: the hosts cannot hold %+v", g, after)
			}
			g.current = after
			if before.Copies > 0 && g.next().Scheme != after {
				t.Fatalf("%+v: %+v was followed by %+v", g, before, g.next())
			}
		}
	}
}

// TestShares distributes all replicas, and gives no host more than it can have.
func TestShares(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		r := Scheme{1 + random.IntN(6), random.IntN(4)}
		hosts := make([]Host, 1+random.IntN(6))
		for i := range hosts {
			hosts[i] = Host{OSDs: 1 + random.IntN(4), Capacity: 1 + random.Int64N(1000)}
		}
		if r.Places(hosts) < r.Copies {
			continue
		}
		sum := 0.0
		for i, share := range r.shares(hosts) {
			sum += share
			if share > float64(r.on(hosts[i]))+1e-6 {
				t.Fatalf("%v on %v: host %d has %v", r, hosts, i, share)
			}
		}
		if !(math.Abs(sum-float64(r.Copies)) < 1e-6) {
			t.Fatalf("%v on %v: %v replicas", r, hosts, sum)
		}
	}
}

func TestPoolsWithOwnRulesKeepTheirReplicas(t *testing.T) {
	c := &client.Status{OSDMap: client.OSDMap{Pools: []client.Pool{{Name: "volumes", Rule: 1, Size: 3}}}}
	c.Crush.Rules = []client.Rule{{ID: 1, Name: "own"}}
	p := plan.Plan{Spec: spec.Ceph{Disks: []spec.CephDisk{{Host: "awaited"}}}.Defaults(), Placement: &api.Placement{}}
	if got := TargetOf(p, Tier{Status: c}); got.Copies != 3 {
		t.Errorf("while a host has no OSD yet, the target is %+v", got)
	}
}

func FuzzRuleName(f *testing.F) {
	for _, name := range []string{ruleByDisk, "roost-2-per-host-ssd", "roost-by-disk", "roost-01-per-host"} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		if l, managed := parseRuleName(name); managed != (l.RuleName() == name) || l.perHost < 0 {
			t.Errorf("%q has the layout %+v, managed: %v", name, l, managed)
		}
	})
}
