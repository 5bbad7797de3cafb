package api

import "encoding/json"

// Poll is a long-poll request of a host. It carries the status of one topic, and waits for that topic's next orders.
type Poll struct {
	BootID   string `json:"bootID"`   // boot ID of the running kernel
	Session  string `json:"session"`  // random value that changes when the host's daemon restarts
	Sequence int64  `json:"sequence"` // counts the requests of the session; the site ignores an overtaken one
	// Digest of the orders that the host has; the response is delayed until they change.
	Digest string          `json:"digest,omitempty"`
	Status json.RawMessage `json:"status"` // status, in the format of the topic
}

// PollResponse is the response to a [Poll].
type PollResponse struct {
	Epoch  int64           `json:"epoch"`            // epoch of the controller
	Digest string          `json:"digest,omitempty"` // digest of the orders; absent if they have not changed
	Orders json.RawMessage `json:"orders,omitempty"` // orders, in the format of the topic
}
