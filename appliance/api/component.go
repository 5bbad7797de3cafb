package api

import (
	"slices"
	"time"
)

// States of a component's bring-up. A component that cannot go on is Failed, and tried again.
const (
	Starting State = "starting"
	Ready    State = "ready"
)

// Component is how far one component of a host is: Kubernetes, Ceph, OpenStack.
type Component struct {
	Name   string    `json:"name"`
	State  State     `json:"state"`            // Starting, Ready or Failed
	Step   string    `json:"step,omitempty"`   // of its bring-up that is under way, or failed
	Done   int       `json:"done"`             // steps before it, which hold
	Steps  int       `json:"steps"`            // of the bring-up in all
	Reason string    `json:"reason,omitempty"` // why the step does not hold; one sentence
	Since  time.Time `json:"since,omitzero"`   // of the state
	Serves bool      `json:"serves,omitempty"` // it is not ready, but does its work
}

// CredentialRequest asks the site for access to one component: for certificates over keys that the requester, a host or
// an operator, made itself. The site derives what else is in a certificate from its name and from who requests it.
type CredentialRequest struct {
	Schema   int               `json:"schema"`             // 1
	Requests map[string]string `json:"requests,omitempty"` // name of the certificate: request, PEM
	Seconds  int64             `json:"seconds,omitempty"`  // life of a certificate that somebody asked a controller for
}

// Credentials is the answer to a [CredentialRequest].
type Credentials struct {
	Schema int `json:"schema"` // 1
	// where the component's service of the site is reached
	Address      string            `json:"address,omitempty"`
	Certificates map[string]string `json:"certificates,omitempty"` // for every request, PEM
	Authorities  map[string]string `json:"authorities,omitempty"`  // whom to trust for what, PEM
	// what the hosts that run the component have in common
	Secrets map[string][]byte `json:"secrets,omitempty"`
}

// Component returns the named component's state; nil when the host does not speak of it.
func (h *Host) Component(name string) *Component {
	if i := slices.IndexFunc(h.Components, func(c Component) bool { return c.Name == name }); i >= 0 {
		return &h.Components[i]
	}
	return nil
}
