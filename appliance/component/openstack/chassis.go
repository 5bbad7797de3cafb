package openstack

import (
	"context"
	"slices"
	"strings"
)

// OVN gives a router's gateway only to a chassis that has a working tunnel to another one, unless no other is
// registered. So the last of several hypervisors serves floating IPs only after the others' records are deleted. A host
// deletes its own at shutdown, and the control plane those of lost hosts. A chassis registers again when it connects.

const unitDeregister = "openstack-ovn-deregister.service"

// deregisterUnit returns the unit that deletes this host's chassis at shutdown, after its VMs have stopped. A restart
// of ovn-controller must not do that, because it would unbind their ports.
func deregisterUnit() service {
	needs := []string{"network.target", unitChassis, unitRelayClient, unitRelayServer, unitSouth}
	return service{
		name: unitDeregister, description: "OVN, this host leaves at shutdown", user: switchUser, oneshot: true,
		conditions: []string{"After=" + strings.Join(needs, " ")},
		exec:       []string{"/usr/bin/true"},
		lines: []string{"RemainAfterExit=yes",
			"ExecStop=-/usr/bin/ovn-appctl --timeout=5 --target=/" + chassisSocket + " exit"},
	}
}

// deregister deletes the chassis of the absent hosts that are not among done, and returns those that are now done. Once
// suffices: a host that is offline but still runs OVN would otherwise lose its ports again and again.
func (h *Controller) deregister(ctx context.Context, absent, done []string) (deleted []string, err error) {
	for _, name := range absent {
		if !slices.Contains(done, name) {
			if _, failure := h.Machine.Run(ctx, nil, "ovn-sbctl", "--timeout=5", "--db=unix:/"+ovnSocket("sb"),
				"--if-exists", "chassis-del", name); failure != nil {
				err = failure
				continue
			}
		}
		deleted = append(deleted, name)
	}
	return deleted, err
}
