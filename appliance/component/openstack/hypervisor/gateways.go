package hypervisor

import (
	"context"
	"maps"
	"slices"

	"roost/appliance/component/openstack/deployment"
	"roost/images/sleep"
)

// PublishGateway keeps the options of this host's chassis current, until ctx ends. The steps cannot do that, because
// they may wait for minutes, and a locked host skips them.
func (a *Agent) PublishGateway(ctx context.Context) error {
	for published := ""; sleep.Aligned(ctx, deployment.GatewayInterval); {
		published = a.publishGateway(ctx, published)
	}
	return nil
}

// publishGateway returns the options that the chassis has now, or "" if they are unknown. Unusual ones are written each
// time, because a restart of the switch's database resets them.
func (a *Agent) publishGateway(ctx context.Context, published string) string {
	c := a.config.Load()
	if c == nil || a.CurrentPlacement().Cloud == nil || !a.Wanted(c) {
		return ""
	}
	options := deployment.OptionGateway
	if a.Cordoned != nil && a.Cordoned() {
		options += "," + deployment.OptionLeaving
	}
	for _, network := range slices.Sorted(maps.Keys(a.cutUplinks(ctx, c))) {
		options += "," + deployment.OptionCut + network
	}
	if options != published || options != deployment.OptionGateway {
		if _, err := a.Machine.Run(ctx, nil, "ovs-vsctl", "--timeout=5", "--no-wait", "set", "Open_vSwitch", ".",
			`external_ids:ovn-cms-options="`+options+`"`); err != nil {
			return "" // a health check reports the switch
		}
	}
	return options
}
