package api

import (
	"slices"
	"time"
)

// Isolation is the effect of a proven [Fence] on the site's components.
type Isolation struct {
	Fence     string   `json:"fence"`               // ID of the fence
	Host      string   `json:"host"`                // host ID
	Name      string   `json:"name"`                // host name
	BootID    string   `json:"bootID"`              // boot that is fenced
	Addresses []string `json:"addresses,omitempty"` // its own IP addresses, which Ceph blocklists
	// Stage of the isolation.
	State State     `json:"state" enum:"blocklisting,blocklisted,evicting,lifting,untainting,undone"`
	Since time.Time `json:"since,omitzero"` // time of the last state change
}

// Stages of an isolation, in order, after [Blocklisting]. A host that restarts early skips to Lifting.
const (
	Blocklisted State = "blocklisted" // no OSD serves its clients
	Evicting    State = "evicting"    // its node is out of service, and its pods are deleted
	Lifting     State = "lifting"     // the host has restarted, and Ceph removes the blocklist entries
	Untainting  State = "untainting"  // its node returns to service
	Undone      State = "undone"      // Ceph still removes an entry that a former coordinator adds late
)

// InForce reports whether Ceph must blocklist the addresses. A nil isolation is not in force.
func (i *Isolation) InForce() bool {
	return i != nil && (i.State == Blocklisting || i.State == Blocklisted || i.State == Evicting)
}

// Isolation returns the isolation of a host, or nil.
func (p *Placement) Isolation(host string) *Isolation {
	if at := slices.IndexFunc(p.Isolations, func(i Isolation) bool { return i.Host == host }); at >= 0 {
		return &p.Isolations[at]
	}
	return nil
}
