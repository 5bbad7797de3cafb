package hypervisor

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"roost/appliance/component/openstack/deployment"
	"roost/images/sleep"
)

// Times after which a connected chassis offers to host gateways, although none of its tunnels is known to work.
const (
	aloneTimeout  = 2 * deployment.GatewayInterval // it has no tunnel, so it is the only chassis
	tunnelTimeout = 30 * time.Second               // OVN probes only the tunnels that a gateway needs
)

// chassis is the state of this host's chassis.
type chassis struct {
	offers    bool      // it offers to host gateways, which lasts until the host restarts
	connected time.Time // since when it is connected to OVN's database, while it does not offer that
	options   string    // published options; empty if they are unknown
}

// PublishGateway keeps the options of this host's chassis current, until ctx ends. The steps cannot do that, because
// they may wait for minutes, and a locked host skips them.
func (a *Agent) PublishGateway(ctx context.Context) error {
	for state := (chassis{}); sleep.Aligned(ctx, deployment.GatewayInterval); {
		a.publishGateway(ctx, &state)
	}
	return nil
}

func (a *Agent) publishGateway(ctx context.Context, state *chassis) {
	c := a.config.Load()
	if c == nil || a.CurrentPlacement().Cloud == nil || !a.Wanted(c) {
		*state = chassis{}
		return
	}
	state.offers = state.offers || a.mayHostGateways(ctx, state)
	if !state.offers {
		return
	}
	options := deployment.OptionGateway
	if a.Cordoned != nil && a.Cordoned() {
		options += "," + deployment.OptionLeaving
	}
	for _, network := range slices.Sorted(maps.Keys(a.cutUplinks(ctx, c))) {
		options += "," + deployment.OptionCut + network
	}
	if options == state.options {
		return
	}
	state.options = ""
	if _, err := a.Machine.Run(ctx, nil, "ovs-vsctl", "--timeout=5", "--no-wait", "set", "Open_vSwitch", ".",
		`external_ids:ovn-cms-options="`+options+`"`); err == nil { // a health check reports the switch
		state.options = options
	}
}

// mayHostGateways reports whether the chassis can become a candidate without an outage. A host that has a gateway
// releases it as soon as there is a second candidate, unless one of its tunnels is known to work.
func (a *Agent) mayHostGateways(ctx context.Context, state *chassis) bool {
	out, err := a.Machine.Run(ctx, nil, "ovs-vsctl", "--timeout=5", "--bare",
		"--", "--columns=external_ids", "list", "Open_vSwitch",
		"--", "--columns=type,bfd_status", "find", "Interface", "type=geneve")
	if err != nil {
		return false
	}
	words := strings.Fields(string(out))
	if strings.Contains(string(out), deployment.OptionGateway) || slices.Contains(words, "state=up") {
		return true
	}
	out, err = a.Machine.Run(ctx, nil, "ovn-appctl", "--timeout=5", "--target=/"+chassisSocket, "connection-status")
	if err != nil || strings.TrimSpace(string(out)) != "connected" || state.connected.IsZero() {
		state.connected = a.Now()
	}
	if !slices.Contains(words, "geneve") {
		return a.Now().Sub(state.connected) >= aloneTimeout
	}
	return a.Now().Sub(state.connected) >= tunnelTimeout
}
