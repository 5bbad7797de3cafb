package api

import "time"

// Names of what hosts of earlier releases do not know: requests that a host acts on, and that it tells by itself what
// is wrong with it. A host reports those that it supports.
const (
	Locks     = "lock"
	Shutdowns = "shutdown"
	Alarms    = "alarm"

	RecipeChanges       = "change-recipe"
	EncryptedKubernetes = "encrypted-kubernetes" // its control plane reads objects that were encrypted for a witness
)

// Administration is the body of POST /v1/hosts/{host}/lock, /unlock and /shutdown.
type Administration struct {
	Force  bool `json:"force,omitempty"`  // override objections; a lock does not wait for loads to leave
	Now    bool `json:"now,omitempty"`    // a shutdown does not wait for running work
	DryRun bool `json:"dryRun,omitempty"` // only return the objections
}

// Administered is the answer to an [Administration].
type Administered struct {
	Host *Host `json:"host"`
	// in a dry run those that the request would meet, otherwise those that were overridden
	Objections []Objection `json:"objections,omitempty"`
}

// Objection is a reason not to lock or shut down a host.
type Objection struct {
	Reason string `json:"reason"`          // a sentence without a full stop
	Final  bool   `json:"final,omitempty"` // it cannot be overridden
}

// Lock is an operator's request that a host runs no loads. The host is locked once they have left.
type Lock struct {
	ID    string    `json:"id"`
	Force bool      `json:"force,omitempty"`
	By    string    `json:"by,omitempty"`
	Time  time.Time `json:"time,omitzero"`
	Left  []string  `json:"left,omitempty"` // loads that are still there, each with the reason
}
