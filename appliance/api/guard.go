package api

import "time"

// Guard is the site's record of a host's heartbeats and lease.
type Guard struct {
	Host   string `json:"host"`   // host ID
	BootID string `json:"bootID"` // boot to which the record applies
	// Most voters receive no heartbeat of the host on any network, and it sends no request.
	Silent bool `json:"silent,omitempty"`
	// Time until which a host that returned from a fence gets no new workloads.
	Probation time.Time `json:"probation,omitzero"`
}
