package kube

const (
	OutOfService = "node.kubernetes.io/out-of-service" // key of the taint of a node that is off
	FencedValue  = "fenced"                            // distinguishes Roost's taint from an admin's
)

// Taint is a taint of a node, with all of its fields.
type Taint struct {
	Key    string `json:"key"`
	Value  string `json:"value,omitempty"`
	Effect string `json:"effect"`
	Added  string `json:"timeAdded,omitempty"`
}

// IsOutOfService reports whether the taint declares the node to be off.
func (t Taint) IsOutOfService() bool { return t.Key == OutOfService && t.Effect == "NoExecute" }

// IsFence reports whether it is such a taint, and Roost has set it.
func (t Taint) IsFence() bool { return t.IsOutOfService() && t.Value == FencedValue }

// Toleration is a toleration of a pod.
type Toleration struct {
	Key, Operator, Value, Effect string
	TolerationSeconds            *int64
}

// MatchesFence reports whether the toleration matches the taint of a fenced node.
func (t Toleration) MatchesFence() bool {
	return (t.Key == "" || t.Key == OutOfService) && (t.Effect == "" || t.Effect == "NoExecute") &&
		(t.Operator == "Exists" || t.Value == FencedValue)
}
