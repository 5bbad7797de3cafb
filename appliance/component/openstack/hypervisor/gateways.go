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
func (h *Agent) PublishGateway(ctx context.Context) error {
	for published := ""; sleep.Aligned(ctx, deployment.GatewayInterval); {
		published = h.publishGateway(ctx, published)
	}
	return nil
}

// publishGateway returns the options that the chassis has now, or "" if they are unknown. Unusual ones are written each
// time, because a restart of the switch's database resets them.
func (h *Agent) publishGateway(ctx context.Context, published string) string {
	c := h.config.Load()
	if c == nil || h.CurrentPlacement().Cloud == nil || !h.Wanted(c) {
		return ""
	}
	options := deployment.OptionGateway
	if h.Cordoned != nil && h.Cordoned() {
		options += "," + deployment.OptionLeaving
	}
	for _, network := range slices.Sorted(maps.Keys(h.cutUplinks(ctx, c))) {
		options += "," + deployment.OptionCut + network
	}
	if options != published || options != deployment.OptionGateway {
		if _, err := h.Machine.Run(ctx, nil, "ovs-vsctl", "--timeout=5", "--no-wait", "set", "Open_vSwitch", ".",
			`external_ids:ovn-cms-options="`+options+`"`); err != nil {
			return "" // a health check reports the switch
		}
	}
	return options
}
