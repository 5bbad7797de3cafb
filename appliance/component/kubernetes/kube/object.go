package kube

import "time"

// Writer is a client that has set fields of an object.
type Writer struct {
	Manager, Subresource string
	Fields               struct {
		Spec   *struct{} `json:"f:spec"`
		Status struct {
			Balancer struct {
				Ingress *struct{} `json:"f:ingress"`
			} `json:"f:loadBalancer"`
		} `json:"f:status"`
	} `json:"fieldsV1"`
}

// Condition is a condition of a CertificateSigningRequest or a Service (meta/v1).
type Condition struct {
	Type    string `json:"type"`
	Status  string `json:"status"`
	Reason  string `json:"reason"`
	Message string `json:"message"`
}

// List is a list response of the API.
type List[T any] struct {
	Items []T `json:"items"`
}

// TimedCondition is a condition of a pod or node.
type TimedCondition struct {
	Type, Status string
	Since        time.Time `json:"lastTransitionTime"`
}

// IsReady reports whether a condition is Ready, and true.
func IsReady(c TimedCondition) bool { return c.Type == "Ready" && c.Status == "True" }

// Object is an object of Kubernetes, or a part of one, as it is encoded in JSON.
type Object = map[string]any

// NodeAddress is an address in the status of a Node.
type NodeAddress struct {
	Type    string `json:"type"`
	Address string `json:"address"`
}

// Meta is the metadata of an object.
type Meta struct {
	Namespace string            `json:"namespace"`
	Name      string            `json:"name"`
	UID       string            `json:"uid,omitempty"`
	Labels    map[string]string `json:"labels"`

	Created time.Time `json:"creationTimestamp,omitzero"`
	Deleted time.Time `json:"deletionTimestamp,omitzero"` // end of the grace period
	Owners  []struct {
		Kind string `json:"kind"`
		Name string `json:"name"`
	} `json:"ownerReferences,omitempty"`
}

// ApplicationLabel has the name of the application for which the site has created an object.
const ApplicationLabel = "roost.local/application" // frozen: stored in Kubernetes

// Namespace is a Namespace.
type Namespace struct {
	Metadata Meta `json:"metadata"`
}
