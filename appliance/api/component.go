package api

import (
	"slices"
	"time"
)

// States of a component's startup. A component that cannot continue is Failed, and is retried.
const (
	Starting State = "starting"
	Ready    State = "ready"
)

// Component is the status of a cloud component on a host, such as Kubernetes, Ceph or OpenStack.
type Component struct {
	Name string `json:"name"` // name of the component
	// State of the component.
	State   State     `json:"state" enum:"starting,ready,failed"`
	Step    string    `json:"step,omitempty"`   // startup step that is running or failed
	Done    int       `json:"done"`             // number of completed steps
	Steps   int       `json:"steps"`            // total number of steps
	Reason  string    `json:"reason,omitempty"` // one sentence on why the step is not complete
	Since   time.Time `json:"since,omitzero"`   // time of the last state change
	Serving bool      `json:"serves,omitempty"` // the component is not ready, but still provides its service
	// Code of the reason, if programs can act on it.
	ReasonCode Code `json:"reasonCode,omitempty" enum:"awaits-restore"`
}

// CredentialRequest requests certificates of a component for keys that the caller, a host or an operator, generated.
// The site derives the content of a certificate from its name and the caller.
type CredentialRequest struct {
	Schema   int               `json:"schema"`             // format version, always 1
	Requests map[string]string `json:"requests,omitempty"` // certificate signing requests by certificate name, PEM
	Seconds  int64             `json:"seconds,omitempty"`  // requested lifetime of an operator's certificate
	// Has no effect, because all credentials are personal. Without it, release 0.4 may issue shared ones.
	Personal bool `json:"personal,omitempty"`
}

// Credentials gives a host or an operator access to a component.
type Credentials struct {
	Schema       int               `json:"schema"`                 // format version, always 1
	Address      string            `json:"address,omitempty"`      // endpoint of the component's service
	Alternatives []string          `json:"alternatives,omitempty"` // further endpoints, without a site address
	Certificates map[string]string `json:"certificates,omitempty"` // a certificate for each request, by name, PEM
	Authorities  map[string]string `json:"authorities,omitempty"`  // CA certificates by purpose, PEM
	Secrets      map[string][]byte `json:"secrets,omitempty"`      // shared secrets of the component, by name
	// The credentials are the operator's own, and end when the operator is removed.
	Personal bool `json:"personal,omitempty"`
}

// Component returns the status of the named component, or nil if the host does not report it.
func (h *Host) Component(name string) *Component {
	if i := slices.IndexFunc(h.Components, func(c Component) bool { return c.Name == name }); i >= 0 {
		return &h.Components[i]
	}
	return nil
}
