package spec

// Unsupported explains a field of netplan that is excluded on purpose, as "FEATURE: ADVICE". It returns "" for others.
func (Network) Unsupported(field string) string {
	return map[string]string{
		"wifis":       "Wi-Fi: connect the host through a router",
		"modems":      "LTE modems: connect the host through a router",
		"tunnels":     "tunnels: end the tunnel on a router",
		"vrfs":        noTables,
		"openvswitch": noSwitch,
	}[field]
}

// Unsupported is like [Network.Unsupported].
func (LinkSettings) Unsupported(field string) string {
	return map[string]string{"routing-policy": noTables, "openvswitch": noSwitch}[field]
}

// Unsupported is like [Network.Unsupported].
func (e Ethernet) Unsupported(field string) string {
	return e.LinkSettings.Unsupported(field) + map[string]string{
		"infiniband-mode":        "InfiniBand: use an Ethernet port",
		"link":                   noFunctions,
		"embedded-switch-mode":   noFunctions,
		"virtual-function-count": noFunctions,
	}[field]
}

// Unsupported is like [Network.Unsupported].
func (Route) Unsupported(field string) string { return map[string]string{"table": noTables}[field] }

const (
	noTables    = "routing tables: rank the routes by their metrics"
	noSwitch    = "Open vSwitch for a host's links: use bonds and bridges"
	noFunctions = "virtual functions as a host's links: use the NIC itself, and give its functions to pods or VMs " +
		"with devices"
)
