package api

// DataStatus is the state of the data in Ceph. Only the coordinator reports more than the host's own OSDs.
type DataStatus struct {
	OSDs int `json:"osds,omitempty"` // number of OSDs on this host
	// Total size in bytes of the OSDs on this host.
	Capacity int64 `json:"capacity,omitempty"`
	// Bytes of one replica of all data, rounded up to a hundredth of the cluster's capacity.
	Stored int64 `json:"stored,omitempty"`

	// Smallest failure domain across which any pool spreads its replicas.
	FailureDomain string `json:"failureDomain,omitempty" enum:"osd,host"`
	Clean         bool   `json:"clean,omitempty"` // all placement groups are active and clean

	Replicas    int `json:"replicas,omitempty"`    // smallest size of any replicated pool; absent before pools exist
	MinReplicas int `json:"minReplicas,omitempty"` // fewest replicas with which that pool can serve
	// Most replicas of one object that may be on one host. A new CRUSH rule counts only once the data has moved.
	ReplicasPerHost int      `json:"replicasPerHost,omitempty"`
	Hosts           []string `json:"hosts,omitempty"`    // sorted names of the hosts with OSDs that accept data
	Degraded        bool     `json:"degraded,omitempty"` // some data has fewer replicas than its pool's size
	Inactive        bool     `json:"inactive,omitempty"` // some data is unavailable, other than during peering
	// Why the replicas are fewer than configured or are not spread over hosts yet, and what helps.
	Waiting string `json:"waiting,omitempty"`

	Encryption CephEncryption `json:"encryption,omitzero"` // encryption of the traffic; absent until an OSD has started

	Drained     []string `json:"drained,omitempty"`     // IDs of draining hosts that hold no more data
	Blocklisted []string `json:"blocklisted,omitempty"` // IDs of departed hosts whose addresses are blocklisted
	Removed     []string `json:"removed,omitempty"`     // IDs of departed hosts that have no more OSDs in the cluster
}

// HasOSDs reports whether the host has reported OSDs.
func (h *Host) HasOSDs() bool { return h.Data != nil && h.Data.OSDs > 0 }
