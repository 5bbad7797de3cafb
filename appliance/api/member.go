package api

import (
	"net/url"
	"time"
)

// MemberRequest asks the active controller for membership in the site's store. A controller or witness repeats it
// until it is a member, and later to renew its certificate.
type MemberRequest struct {
	// Format version: 1, or 2 from a witness, which must get only encrypted records.
	Schema  int    `json:"schema"`
	Request string `json:"request"` // certificate signing request for a new key of the host, PEM
	// ID of the member that runs on the host; absent if it has no data, so that its former member is removed.
	Member string `json:"member,omitempty"`
}

// Membership is the configuration with which a host runs its member of the site's store.
type Membership struct {
	Schema      int               `json:"schema"`      // format version, always 1
	Name        string            `json:"name"`        // member name, which is the host ID
	URL         string            `json:"url"`         // peer URL of the member
	Certificate string            `json:"certificate"` // peer certificate, PEM
	Authority   string            `json:"authority"`   // CA certificate of all peers, PEM
	Members     map[string]string `json:"members"`     // peer URLs of the other members, by name
}

// States of a member. A learner replicates the store without voting; once there are two, both are promoted to voters.
const (
	Invited State = "invited" // added, but not started yet
	Learner State = "learner"
	Voter   State = "voter"
)

// Member is a host's membership in the site's store.
type Member struct {
	Schema int    `json:"schema"` // format version, always 1
	Host   string `json:"host"`   // host ID
	Name   string `json:"name"`   // host name
	URL    string `json:"url"`    // API URL of the controller; empty for a witness
	Peer   string `json:"peer"`   // peer URL of the member

	// The member only votes: it is no controller, and cannot decrypt the records that it stores.
	Witness bool `json:"witness,omitempty"`

	// Raft role of the member; absent while it waits to be added.
	State State     `json:"state,omitempty" enum:"invited,learner,voter"`
	Since time.Time `json:"since,omitzero"` // time of the last state change
	// Time since which the member is unreachable; absent if it is reachable.
	UnreachableSince time.Time `json:"silent,omitzero"`
	Reason           string    `json:"reason,omitempty"` // one sentence on why it cannot join or continue
	// the host lost its data, and its former member is to be removed
	DataLost bool `json:"anew,omitempty"`
}

// Address returns the address in the member's peer URL.
func (m *Member) Address() string {
	u, err := url.Parse(m.Peer)
	if err != nil {
		return ""
	}
	return u.Hostname()
}

// StoreStatus describes the members of the site's store and its fault tolerance.
type StoreStatus struct {
	Active  string   `json:"active,omitempty"` // host ID of the active controller; absent while none is active
	Members []Member `json:"members"`          // members of the store; empty on a site with one controller
	// The loss of one more voter would cost the quorum: changes would fail, but hosts and workloads keep running.
	Fragile bool   `json:"fragile"`
	Reason  string `json:"reason,omitempty"` // one sentence on why the store is fragile
}
