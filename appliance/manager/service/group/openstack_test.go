package group

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

// TestControlPlaneLeavesLast keeps OpenStack's control plane on a locked host until the VMs have migrated, and as long
// as no other controller can take it.
func TestControlPlaneLeavesLast(t *testing.T) {
	w := newWorld("a", "b")
	for _, n := range w.nodes {
		n.Supports = []string{api.GroupFeature + spec.CloudGroup}
	}
	a := w.nodes[0]
	b := w.nodes[1]
	a.status.Groups = map[string]status{spec.CloudGroup: {Epoch: 11, State: api.InstanceActive}}
	record := &api.ServiceGroup{Name: spec.CloudGroup, Instances: []api.ServiceInstance{
		{Host: "a", HostName: "a", BootID: "a", Epoch: 11, State: api.InstanceActive},
	}}
	for name, test := range map[string]struct {
		lock, other     *api.Lock
		migrates, stops bool
	}{
		"VMs migrate":   {&api.Lock{}, nil, true, false},
		"they are gone": {&api.Lock{}, nil, false, true},
		"no successor":  {&api.Lock{}, &api.Lock{}, false, false},
		"forced":        {&api.Lock{Force: true}, &api.Lock{}, true, true},
	} {
		a.Lock = test.lock
		b.Lock = test.other
		a.OpenStack = &api.OpenStackStatus{Migrates: test.migrates}
		if in := place(record, &spec.Service{}, &w.facts).Instances[0]; in.Stop != test.stops {
			t.Errorf("%s: %+v", name, in)
		}
	}
}

func TestControlPlanePrefersStandby(t *testing.T) {
	w := newWorld("a", "b", "c")
	for _, n := range w.nodes {
		n.Supports = []string{api.GroupFeature + spec.CloudGroup}
	}
	w.nodes[0].status.Groups = map[string]status{spec.CloudGroup: {Epoch: 11, State: api.InstanceActive}}
	w.nodes[2].OpenStack = &api.OpenStackStatus{Standby: true}
	g := place(&api.ServiceGroup{Name: spec.CloudGroup, Instances: []api.ServiceInstance{
		{Host: "a", HostName: "a", BootID: "a", Epoch: 11, State: api.InstanceActive},
	}}, &spec.Service{}, &w.facts)
	if strings.Join(g.Standby, " ") != "c" || g.Instances[0].Successor != "c" {
		t.Errorf("the standbys are %v, and the successor is %s", g.Standby, g.Instances[0].Successor)
	}
}

func TestControlPlaneFollowsTheSeries(t *testing.T) {
	for name, test := range map[string]struct {
		series string // of the hosts a, b and c; b has the control plane, and its databases have 2
		trial  api.CloudTrial
		want   string
	}{
		"steady":                  {"222", api.CloudTrial{}, "abc"},
		"trial":                   {"223", api.CloudTrial{Host: "c"}, "c"},
		"failed trial":            {"232", api.CloudTrial{Host: "b", Failed: true}, "ac"},
		"migration to commit":     {"233", api.CloudTrial{}, "ab"},
		"after the commit":        {"121", api.CloudTrial{}, "b"},
		"all hosts have returned": {"111", api.CloudTrial{}, "abc"},
	} {
		w := newWorld("a", "b", "c")
		for i, n := range w.nodes {
			n.Personality = "all-in-one"
			n.OpenStack = &api.OpenStackStatus{Ceph: true}
			n.Software.Trial = true
			n.Software.Running = &api.Release{Declaration: &images.Declaration{
				Series: []images.Series{{Component: images.OpenStack, Name: images.Version(test.series[i : i+1])}},
			}}
		}
		p := &api.Placement{OpenStack: api.Instances{{Host: "b"}},
			Databases: api.CloudDatabases{Series: "2", Trial: test.trial}}
		if got := strings.Join(cloudHosts(p, w.nodes), ""); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}
