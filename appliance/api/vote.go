package api

import "time"

// VoteRequest asks the active controller for a place among those that keep the site's store. A controller asks again
// until it has one, and later to renew its certificate.
type VoteRequest struct {
	Schema  int    `json:"schema"`  // 1; of a witness 2: earlier releases would give it records that are not encrypted
	Request string `json:"request"` // for a certificate, over a new key of the host, PEM
	// id of the member that runs on the host; empty when it has no data, so that its former place is taken from it
	Member string `json:"member,omitempty"`
}

// Membership is a place among those that keep the site's store.
type Membership struct {
	Schema      int               `json:"schema"`      // 1
	Name        string            `json:"name"`        // of the member: the host's id
	URL         string            `json:"url"`         // of the member, for the others
	Certificate string            `json:"certificate"` // PEM
	Authority   string            `json:"authority"`   // that signed it and those of the others, PEM
	Members     map[string]string `json:"members"`     // URLs of the others, by name
}

// What a vote may be. A learner has a copy and follows; when there are two, both become voters.
const (
	Invited State = "invited" // it has not started yet
	Learner State = "learner"
	Voter   State = "voter"
)

// Vote is the place of one host among those that keep the site's store.
type Vote struct {
	Schema int    `json:"schema"` // 1
	Host   string `json:"host"`   // id
	Name   string `json:"name"`   // of the host
	URL    string `json:"url"`    // of the controller's API; empty for a witness
	Peer   string `json:"peer"`   // for other members of the store

	Witness bool `json:"witness,omitempty"` // it votes, and controls nothing: it cannot read the records that it keeps

	State  State     `json:"state,omitempty"`  // Invited, Learner or Voter; empty: it waits for its place
	Since  time.Time `json:"since,omitzero"`   // of the state
	Silent time.Time `json:"silent,omitzero"`  // since when it does not answer; zero: it does
	Reason string    `json:"reason,omitempty"` // why it cannot have its place yet, or cannot go on; one sentence
	Anew   bool      `json:"anew,omitempty"`   // it has lost its data, and its former place is to be taken from it
}

// StoreStatus says who keeps the site's store, and what happens if the next one fails.
type StoreStatus struct {
	Active  string `json:"active,omitempty"` // id of the active controller; empty: none is at this moment
	Members []Vote `json:"members"`          // none on a site of one controller
	// the loss of one more voter stops all changes of the site; hosts and loads go on
	Fragile bool   `json:"fragile"`
	Reason  string `json:"reason,omitempty"` // why; one sentence
}
