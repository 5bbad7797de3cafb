package api

// KubernetesStatus is the state of Kubernetes on a host.
type KubernetesStatus struct {
	APIServer bool `json:"apiServer,omitempty"` // the host's own API server is ready
	// The host runs no controller manager or scheduler without leader election.
	LeaderElection bool `json:"leaderElection,omitempty"`
	Ingress        bool `json:"ingress,omitempty"` // the host runs the ingress controller

	// Sorted names of the nodes with a ready CoreDNS pod; reported by the coordinator.
	DNS []string `json:"dns,omitempty"`
	// IDs of departed hosts that no longer have a node; reported by the coordinator.
	Removed []string `json:"removed,omitempty"`
}
