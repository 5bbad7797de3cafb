package deployment

import "time"

// Options of a chassis.
const (
	OptionGateway = "enable-chassis-as-gw"
	OptionLeaving = "roost-leaving" // the host is locked, or about to restart
	OptionCut     = "roost-cut="    // followed by a physical network whose uplink is down
)

// GatewayInterval is how often a hypervisor publishes these options, and the control plane reads them.
const GatewayInterval = 2 * time.Second
