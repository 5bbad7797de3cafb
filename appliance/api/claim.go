package api

// Claim lists all VMs that a hypervisor holds, and can request one more. It replaces the host's previous claim. VMs are
// named by their IDs in nova.
type Claim struct {
	BootID string `json:"bootID"` // current boot of the host
	Serial int64  `json:"serial"` // grows within a boot, so that a delayed claim cannot undo a later one

	Held   []string `json:"held,omitempty"`   // VMs that run on the host, or are starting there
	Resume []string `json:"resume,omitempty"` // VMs that it would start without nova if they stopped

	Start    string `json:"start,omitempty"`    // VM that is about to start
	Incoming bool   `json:"incoming,omitempty"` // that VM arrives by live migration, so its source still holds it

	Restored string `json:"restored,omitempty"` // ID of the last restore of OpenStack that the host has followed
}

// ClaimResult is the site's decision on a [Claim].
type ClaimResult struct {
	Refusal string `json:"refusal,omitempty"` // why the claim is not granted now; absent if it is
	// Code of the refusal, if the host can act on it.
	RefusalCode Code `json:"refusalCode,omitempty" enum:"awaits-restore"`
	// VMs of resume that do not run, and that no other host has had since they ran on this one.
	Own []string `json:"own,omitempty"`
}
