package group

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestControlPlaneLeavesLast keeps OpenStack's control plane on a locked host until the VMs have migrated, and as long
// as no other controller can take it.
func TestControlPlaneLeavesLast(t *testing.T) {
	w := newWorld("a", "b")
	for _, n := range w.nodes {
		n.Supports = []string{api.GroupFeature + spec.CloudGroup}
	}
	a, b := w.nodes[0], w.nodes[1]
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
		a.Lock, b.Lock, a.OpenStack = test.lock, test.other, &api.OpenStackStatus{Migrates: test.migrates}
		if in := place(record, &spec.Service{}, &w.facts).Instances[0]; in.Stop != test.stops {
			t.Errorf("%s: %+v", name, in)
		}
	}
}
