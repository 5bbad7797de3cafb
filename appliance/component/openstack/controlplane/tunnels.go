package controlplane

import (
	"context"
	"maps"
	"slices"
	"strings"

	"roost/appliance/component/openstack/deployment"
)

// The only hypervisor with gateways would release them when a second candidate appears, until BFD has confirmed the
// tunnel between the two. But OVN probes only the tunnels between candidates. The second hypervisor therefore waits for
// its tunnel before it becomes a candidate, and both are the candidates of a router that is connected to nothing.

// probeRouter is the name of that router and of its port. Neutron ignores both.
const probeRouter = "roost-tunnel-probe" // frozen: OVN's database has it

// tunnelToProbe returns the two chassis that are to become the first candidates, or nil if two offer that already.
// options are those of all chassis.
func tunnelToProbe(options map[string]string) []string {
	var offering, waiting []string
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if slices.Contains(strings.Split(options[name], ","), deployment.OptionGateway) {
			offering = append(offering, name)
		} else {
			waiting = append(waiting, name)
		}
	}
	if len(offering) >= 2 || len(options) < 2 {
		return nil
	}
	return append(offering, waiting...)[:2]
}

// probeTunnel makes OVN probe the tunnel between two chassis, until it is called again.
func (a *Agent) probeTunnel(ctx context.Context, ends []string) error {
	_, err := a.Machine.Run(ctx, nil, "ovn-nbctl", append(ovnFlags("nb"),
		"--", "--may-exist", "lr-add", probeRouter,
		"--", "--may-exist", "lrp-add", probeRouter, probeRouter, "02:00:00:00:00:01", "169.254.0.1/30",
		"--", "--id=@first", "create", "Gateway_Chassis", "name=roost-first", "chassis_name="+ends[0], "priority=2",
		"--", "--id=@second", "create", "Gateway_Chassis", "name=roost-second", "chassis_name="+ends[1], "priority=1",
		"--", "set", "Logical_Router_Port", probeRouter, "gateway_chassis=@first,@second")...)
	return err
}
