package api

// FirewallStatus is the state of a host's firewall.
type FirewallStatus struct {
	// Mode of the loaded rules.
	Mode  string `json:"mode" enum:"enforce,audit,off"`
	Error string `json:"error,omitempty"` // why the configured rules are not loaded
	// Unicast packets that were denied since the host's daemon started. In audit mode they were not dropped.
	Denied uint64 `json:"denied"`

	Rules []FirewallEntry `json:"rules,omitempty"` // effective rules; the first match decides
	// Addresses and networks of the named sources in the rules, such as hosts.
	Sources map[string][]string `json:"sources,omitempty"`
	// Traffic that was denied in the last hour and since the rules last changed, the most frequent first. In audit
	// mode, it includes the open TCP connections that would be denied, each as one packet.
	Denials []FirewallDenial `json:"denials,omitempty"`
}

// FirewallEntry is an effective rule of a host's firewall.
type FirewallEntry struct {
	// Verdict; restrict allows the sources, and denies all others.
	Action  string   `json:"action" enum:"allow,deny,restrict"`
	Match   string   `json:"match"`   // traffic that it applies to, such as 22/tcp, replies or all
	From    []string `json:"from"`    // sources
	Origin  string   `json:"origin"`  // the setting, the unit that listens, or the purpose of a built-in rule
	Packets uint64   `json:"packets"` // packets from these sources since the rules last changed
}

// FirewallDenial counts the denied packets from one address to one port.
type FirewallDenial struct {
	Source   string `json:"source"`         // IP address
	Protocol string `json:"protocol"`       // name or number of the IP protocol
	Port     int    `json:"port,omitempty"` // destination port, if the protocol has ports
	Packets  uint64 `json:"packets"`        // number of packets

	// The source has an open TCP connection to the port. Only the mode audit reports that.
	Connected bool `json:"connected,omitempty"`
}
