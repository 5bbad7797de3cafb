package api

// DataStatus is the state of the data in Ceph. Only the coordinator reports more than the host's own OSDs.
type DataStatus struct {
	OSDs int `json:"osds,omitempty"` // number of OSDs on this host

	// Smallest failure domain across which any pool spreads its replicas.
	FailureDomain string `json:"failureDomain,omitempty" enum:"osd,host"`
	Clean         bool   `json:"clean,omitempty"` // all placement groups are active and clean

	Drained     []string `json:"drained,omitempty"`     // IDs of draining hosts that hold no more data
	Blocklisted []string `json:"blocklisted,omitempty"` // IDs of departed hosts whose addresses are blocklisted
	Removed     []string `json:"removed,omitempty"`     // IDs of departed hosts that have no more OSDs in the cluster
}
