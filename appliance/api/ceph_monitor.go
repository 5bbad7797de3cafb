package api

// MonitorStatus is the state of the Ceph monitor on a host.
type MonitorStatus struct {
	Exists   bool     `json:"exists,omitempty"`   // the host has a monitor's database
	InQuorum bool     `json:"inQuorum,omitempty"` // its monitor is in the quorum
	Map      []string `json:"map,omitempty"`      // names in the monitor map, if it is in the quorum
}
