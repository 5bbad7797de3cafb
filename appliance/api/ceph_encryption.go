package api

import (
	"slices"

	"roost/images"
)

// CephEncryption is the state of the encryption of Ceph's traffic.
type CephEncryption struct {
	// Ceph's daemons serve data only over encrypted connections. Otherwise they also accept others.
	Required bool   `json:"required"`
	Reason   string `json:"reason,omitempty"` // why it is not required yet
}

// Describe returns the state as a sentence.
func (e CephEncryption) Describe() string {
	if e.Required {
		return "Ceph requires encrypted connections."
	}
	return "Ceph prefers encrypted connections, and still accepts others: " + e.Reason + "."
}

// NeedsPlainCeph reports whether a host runs, or can return to, a release whose clients of Ceph do not encrypt.
// A record that a controller of release 0.4 has stored counts as such until the host reports again.
func (h *Host) NeedsPlainCeph() bool {
	isEarlier := func(r *Release) bool { return r != nil && r.BuiltBy() < images.CurrentLevel }
	s := h.Software
	return h.Phase == InService && (s.Running == nil || slices.ContainsFunc(
		[]*Release{s.Running, s.Fallback, s.Wanted}, isEarlier))
}

// CephMayRequireEncryption returns the value of [Placement.CephSecure] for the hosts of a site.
func CephMayRequireEncryption(hosts []*Host) bool {
	inService := func(h *Host) bool { return h.Phase == InService }
	return slices.ContainsFunc(hosts, inService) && !slices.ContainsFunc(hosts, (*Host).NeedsPlainCeph)
}
