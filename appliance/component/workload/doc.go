// Package workload lists a site's VMs and pods, and the migrations that are in progress.
//
// The [Manager] on the active controller sends a query through package poll to the hosts that coordinate OpenStack and
// Kubernetes. Their [Agent] reads the workloads from the component, and returns them as its next status.
//
// Promises: nothing is read unless a client requests the list, and then at most once a second for all clients; at most
// [api.MaxWorkloads] of each kind are kept; if a source fails, its last list is returned with its age and the reason.
//
// Rejected: records in the store, because pods and the progress of migrations change too often for a replicated log;
// lists in the hosts' reports, which an idle site would send for no reader.
package workload

import (
	"time"

	"roost/appliance/api"
)

// Topic is the topic of package poll.
const Topic = "workloads" // frozen: part of a route

const (
	readTimeout  = 5 * time.Second           // time for a component to list its workloads
	queryTimeout = readTimeout + time.Second // time for a host to respond
)

// query is the orders of [Topic].
type query struct {
	ID         string   `json:"id"`         // random, so that it is unique across failovers
	Components []string `json:"components"` // families of the components to read
}

// response is the status of [Topic]. It is empty between queries.
type response struct {
	ID    string             `json:"id"`    // ID of the query
	Lists map[string]listing `json:"lists"` // lists by component family
}

// listing is the workloads of one component.
type listing struct {
	Items     []api.Workload `json:"items,omitempty"`
	Truncated bool           `json:"truncated,omitempty"`
	Error     string         `json:"error,omitempty"`
}
