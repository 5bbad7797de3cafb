package controlplane

import (
	"testing"

	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
)

func TestCapacity(t *testing.T) {
	vms := []footprint{{"a", 4}, {"b", 3}, {"a", 2}}
	for want, nodes := range map[string][]nova.Node{
		"": novatest.NodesWith(3, 4, 2),
		"warning failover-capacity-low openstack: the other hypervisors could not take over all VMs of a (4 MiB)\n": novatest.NodesWith(
			3, 3, 3),
	} {
		f := openstacktest.NewFaults()
		reportCapacity(f, nodes, vms)
		if componenttest.Lines(t, f.Conditions()) != want {
			t.Errorf("got %v, want %s", f.Conditions(), want)
		}
	}
}
