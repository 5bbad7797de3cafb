// Package remote carries the requests of operators to hosts: for a journal, a diagnosis or a root shell.
//
// Hosts connect to their controller, never the reverse, so each host keeps one long poll open ([Poller]). When an
// operator has a request, the controller responds to that poll ([Broker]). The host streams lines of JSON in a separate
// request, whose response carries the operator's input. The controller relays both without storing them.
//
// Promises: only the host that received a request can respond to it, and only once. The host stops as soon as the
// operator disconnects. The number of requests is limited for each host and for the site.
//
// Rejected: requests in the heartbeat response (an operator would wait up to 5 seconds each time); a listener on every
// host (another endpoint to secure); a long poll for each kind of request (a site has up to 500 hosts).
package remote
