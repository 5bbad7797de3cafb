package hypervisor

import (
	"strings"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/tlsproxy"
)

// OVN gives a router's gateway only to a chassis that has a working tunnel to another one, unless no other is
// registered. So the last of several hypervisors serves floating IPs only after the others' records are deleted. A host
// deletes its own at shutdown, and the control plane those of lost hosts. A chassis registers again when it connects.

const unitDeregister = "openstack-ovn-deregister.service"

// deregisterUnit returns the unit that deletes this host's chassis at shutdown, after its VMs have stopped. A restart
// of ovn-controller must not do that, because it would unbind their ports.
func deregisterUnit() deployment.Service {
	needs := []string{"network.target", UnitChassis, tlsproxy.UnitRelayClient, tlsproxy.UnitRelayServer,
		deployment.UnitSouth}
	return deployment.Service{
		Name: unitDeregister, Description: "OVN, this host leaves at shutdown", User: switchUser, Oneshot: true,
		Conditions: []string{"After=" + strings.Join(needs, " ")},
		Exec:       []string{"/usr/bin/true"},
		Lines: []string{"RemainAfterExit=yes",
			"ExecStop=-/usr/bin/ovn-appctl --timeout=5 --target=/" + chassisSocket + " exit"},
	}
}
