// Package reroute keeps the API and the store reachable over another network while the first one fails.
//
// The [Agent] of a host with several networks pings its peers: all such hosts if it is a member of the store, and
// otherwise the members. If a peer's main address fails and another of its addresses answers, the agent routes the TCP
// ports of the API and the store through that address. The peer does the same. Both keep their main addresses, so open
// connections continue, and URLs, certificates and membership records do not change. The [Manager] lists each host's
// peers, and requests a switchover if the active controller has lost the first network and another one has it.
//
// Promises: a host with one network sends nothing and changes no route. No other traffic is rerouted, so heartbeats and
// probes see the true state of each network. A host that starts during a failure needs no site to find its peers.
//
// Pings are not authenticated. A forged reply can only select among a peer's configured addresses, and TLS still
// authenticates the connections.
//
// Rejected: several peer URLs for a member. etcd tries the next one only after an error, and its established
// connections have no timeout but TCP's; it accepts no dialer either.
package reroute

// Topic is the name of the exchange in package poll.
const Topic = "reroute"

// Orders are the peers of a host.
type Orders struct {
	Peers []Addresses `json:"peers,omitempty"`
}

// Status is a host's view of the first network.
type Status struct {
	Direct   bool `json:"direct,omitempty"`   // a peer answers there
	Rerouted bool `json:"rerouted,omitempty"` // a peer has long failed there, and answers on another network
}
