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
	// Users of the operators whose roles are bound; reported by the coordinator.
	Accounts []string `json:"accounts,omitempty"`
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
	ProtectionHostPort  ProtectionBlocker = "host-port"
)

// Describe returns the blocker as a clause. The name is that of the node, or of the pod for [ProtectionHostPort].
func (b ProtectionBlocker) Describe(name string) string {
	switch b {
	case ProtectionHostPort:
		return "pod " + name + " has a hostPort that the hosts use, and could not be created again; change that port"
	case ProtectionRequests:
		return "the pods on " + name + " request memory that it would reserve"
	case ProtectionUsage:
		return "the pods on " + name + " use memory that it would reserve"
	case ProtectionProcesses:
		return "a pod on " + name + " needs a higher kubernetes.kubelet.podPidsLimit"
	case ProtectionPorts:
		return "a LoadBalancer service uses a port of the host " + name
	}
	return name + " is locked, or has not checked its pods"
}
