package api

import "time"

// States of a [Fence], in order.
const (
	FenceSuspect   State = "suspect"   // the host is silent, and it is too early for a proof
	FenceHeld      State = "held"      // the storm brake is engaged, or only a person can give a proof
	FenceProving   State = "proving"   // the site is powering the host off, or revoking its lease
	FenceProven    State = "proven"    // the boot can do no more work; Ceph has yet to blocklist it
	FenceCleared   State = "cleared"   // other hosts may start its workloads
	FenceReturning State = "returning" // the host has restarted, and the consequences are being undone
)

// Proof is the evidence that a boot of a host can do no more work.
type Proof string

// The proofs of a fence.
const (
	ProofPower  Proof = "power"  // the BMC reported the host as off
	ProofLease  Proof = "lease"  // the host's lease expired, and so did its watchdog
	ProofPerson Proof = "person" // an operator confirmed that the host is off
)

// Fence is the site's record that one boot of a host can do no more work, or its progress toward that proof.
type Fence struct {
	Host   string `json:"host"`   // host ID
	Name   string `json:"name"`   // host name
	BootID string `json:"bootID"` // boot that is fenced
	ID     string `json:"id"`     // unique for each attempt to fence
	// Progress of the fence.
	State  State     `json:"state" enum:"suspect,held,proving,proven,cleared,returning"`
	Since  time.Time `json:"since"`                                     // time of the last change of state
	Proof  Proof     `json:"proof,omitempty" enum:"power,lease,person"` // evidence; absent until it is proven
	Reason string    `json:"reason"`                                    // one sentence on the cause or the blocker
	By     string    `json:"by,omitempty"`                              // operator who gave the proof, or forced it
	// The host's own IP addresses in that boot, without virtual IPs. Ceph blocklists them.
	Addresses []string `json:"addresses,omitempty"`

	PowerOff bool `json:"powerOff,omitempty"` // the site may have powered the host off, and has yet to power it on
	Revoked  bool `json:"revoked,omitempty"`  // the voters refuse to renew the lease of that boot
	Forced   bool `json:"forced,omitempty"`   // an operator has ordered the fence
}

// IsProven reports whether the boot can do no more work. A nil fence is not proven.
func (f *Fence) IsProven() bool { return f != nil && f.Proof != "" }

// IsCleared reports whether other hosts may start the workloads of the boot. A nil fence is not cleared.
func (f *Fence) IsCleared() bool {
	return f != nil && (f.State == FenceCleared || f.State == FenceReturning)
}

// FenceRequest is an operator's proof, or an order to obtain one. Exactly one field must be true.
type FenceRequest struct {
	IsOff bool `json:"isOff"` // the operator confirms that the host is powered off
	// Revoke the host's lease and cycle its power, even if it sends heartbeats.
	Force bool `json:"force,omitempty"`
}

// HostFencing describes a host's heartbeats, and how the site would fence it.
type HostFencing struct {
	Host string `json:"host"` // host ID
	Name string `json:"name"` // host name
	// Proofs that a failure of the host would get, the fastest first; person if there is no automatic one.
	Proofs []Proof `json:"proofs" enum:"power,lease,person"`
	Guard  *Guard  `json:"guard,omitempty"` // absent if its release sends no heartbeats, or it is the only host
	Fence  *Fence  `json:"fence,omitempty"` // fence in progress
}

// State summarizes the fence, or else the guard.
func (f HostFencing) State() string {
	switch {
	case f.Fence != nil:
		return string(f.Fence.State)
	case f.Guard != nil && f.Guard.Silent:
		return "silent"
	case f.Guard.IsArmed():
		return "armed"
	}
	return "unarmed"
}

// Reason explains the state.
func (f HostFencing) Reason() string {
	switch {
	case f.Fence != nil:
		return f.Fence.Reason
	case f.Guard == nil:
		return "it sends no heartbeats"
	case f.Guard.Failed != "":
		return f.Guard.Failed.Failure()
	case f.Guard.Unarmed == "" && !f.Guard.Guarded:
		return "it has no workload that needs a fence"
	}
	return f.Guard.Unarmed
}

// Heartbeats describes each path.
func (f HostFencing) Heartbeats() (list []string) {
	if f.Guard == nil {
		return nil
	}
	for _, p := range f.Guard.Paths {
		if p.Up && !f.Guard.Silent {
			list = append(list, p.Network+" up")
		} else {
			list = append(list, p.Network+" down")
		}
	}
	return list
}
