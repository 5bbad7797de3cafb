package api

import (
	"fmt"
	"slices"
	"time"
)

// Secrets describes the secrets of the site's components. It contains none of them.
type Secrets struct {
	// Number of rotations that have begun, by component. Each adds a generation of its secrets.
	Generations map[string]int   `json:"generations,omitempty"`
	Rotation    SecretRotation   `json:"rotation,omitzero"`   // the rotation in progress, or else the last one
	Exposures   []SecretExposure `json:"exposures,omitempty"` // lost hosts that have secrets which are still valid
}

// SecretExposure is a host that was forgotten without erasing its disks.
type SecretExposure struct {
	Name       string    `json:"name"`       // host name
	Components []string  `json:"components"` // components of which it has valid secrets
	Time       time.Time `json:"time"`       // time at which it was forgotten
	// The host may also have the secrets of the rotation in progress.
	DuringRotation bool `json:"duringRotation,omitempty"`
}

// SecretRotation is a replacement of the secrets of components.
type SecretRotation struct {
	ID         string   `json:"id"`         // sorts by time
	Components []string `json:"components"` // components whose secrets it replaces
	// Current stage. The next one begins when all hosts have completed it.
	Stage   State     `json:"stage" enum:"distributing,switching,restarting,reissuing,revoking,done"`
	By      string    `json:"by"`      // operator who started it
	Started time.Time `json:"started"` // start time
	Since   time.Time `json:"since"`   // time of the last progress

	Restarted  []string `json:"restarted,omitempty"`  // names of the hosts that have restarted
	Restarting string   `json:"restarting,omitempty"` // name of the host that restarts next
	BootID     string   `json:"bootID,omitempty"`     // its boot ID before the restart
}

// Stages of a rotation of secrets.
const (
	SecretsDistributing State = "distributing" // the components also accept the new secrets
	// The services use them, except where running processes need the old ones.
	SecretsSwitching  State = "switching"
	SecretsRestarting State = "restarting" // the hosts restart in turn, which ends those processes
	SecretsReissuing  State = "reissuing"  // the certificates of Kubernetes come from the new CAs
	SecretsRevoking   State = "revoking"   // the components refuse the old secrets
)

// SecretStages returns the stages of a rotation in order.
func SecretStages() []State {
	return []State{SecretsDistributing, SecretsSwitching, SecretsRestarting, SecretsReissuing, SecretsRevoking, Done}
}

// Active reports whether the rotation has begun and is not done.
func (r SecretRotation) Active() bool { return r.Stage != "" && r.Stage != Done }

// Step identifies the state that all hosts must reach before the rotation continues. It is empty unless that is active.
func (r SecretRotation) Step() string {
	if !r.Active() {
		return ""
	}
	return fmt.Sprintf("%s/%s/%d", r.ID, r.Stage, len(r.Restarted))
}

// Rotated reports whether a rotation has ever begun.
func (s Secrets) Rotated() bool { return len(s.Generations) > 0 }

// Rotates reports whether the secrets of a component are being replaced.
func (s Secrets) Rotates(component string) bool {
	return s.Rotation.Active() && slices.Contains(s.Rotation.Components, component)
}

// Generation returns the current generation of those secrets of a component that a rotation replaces in a stage. The
// first generation is 0.
func (s Secrets) Generation(component string, stage State) int {
	if s.Rotates(component) && slices.Index(SecretStages(), s.Rotation.Stage) < slices.Index(SecretStages(), stage) {
		return s.Generations[component] - 1
	}
	return s.Generations[component]
}

// SecretRotationRequest starts a rotation of secrets.
type SecretRotationRequest struct {
	// Components whose secrets to replace: ceph, kubernetes or openstack. The default is all that are configured.
	Components []string `json:"components,omitempty"`
	DryRun     bool     `json:"dryRun,omitempty"` // change nothing, and return the plan
}

// SecretsStatus is the state of the components' secrets, with the plan of the rotation in progress or of a new one.
type SecretsStatus struct {
	Secrets
	Waiting  string   `json:"waiting,omitempty"`  // condition that the rotation in progress is waiting for
	Blockers []string `json:"blockers,omitempty"` // reasons why a rotation cannot start

	Replaces  []string          `json:"replaces,omitempty"`  // secrets that the rotation replaces
	Effects   []string          `json:"effects,omitempty"`   // its consequences for workloads and operators
	Remaining []RemainingSecret `json:"remaining,omitempty"` // secrets that it cannot replace
}

// RemainingSecret is a secret that a stolen host may have, and that a rotation cannot replace.
type RemainingSecret struct {
	Name string `json:"name"` // description of the secret
	Next string `json:"next"` // next step for an admin
}
