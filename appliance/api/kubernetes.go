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

// ProtectionBlocker is why kubernetes.protectHosts, or a larger reserve for Ceph, could disturb the pods of a node.
type ProtectionBlocker string

// Values of [ProtectionBlocker].
const (
	ProtectionUnchecked ProtectionBlocker = "unchecked"
	ProtectionRequests  ProtectionBlocker = "requests"
	ProtectionUsage     ProtectionBlocker = "usage"
	ProtectionProcesses ProtectionBlocker = "processes"
	ProtectionPorts     ProtectionBlocker = "ports"
)

// Describe returns the blocker of a node as a clause.
func (b ProtectionBlocker) Describe(node string) string {
	switch b {
	case ProtectionRequests:
		return "the pods on " + node + " request memory that it would reserve"
	case ProtectionUsage:
		return "the pods on " + node + " use memory that it would reserve"
	case ProtectionProcesses:
		return "a pod on " + node + " needs a higher kubernetes.kubelet.podPidsLimit"
	case ProtectionPorts:
		return "a LoadBalancer service uses a port of the host " + node
	}
	return node + " is locked, or has not checked its pods"
}
