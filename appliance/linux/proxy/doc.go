// Package proxy forwards TCP connections to one of the hosts that serve them.
//
// It has two users. The active controller forwards the components' ports at the site's virtual IPs ([Site.Routes]).
// Every host with Kubernetes forwards a port of its loopback interface to the API servers.
//
// Promises:
//   - A new connection goes to the first healthy target. If that refuses it, the next one is tried. If no target is
//     healthy, all are tried, because the health check may be what is broken.
//   - The connections of a target are reset when it leaves the route, or when it has failed for [resetAfter] and
//     another one is healthy. Clients would otherwise wait for a dead host until their own timeouts.
//   - Otherwise a connection lasts as long as both ends do, even if it is idle for hours. A dead peer is detected
//     within a minute (TCP keepalive).
//   - A half-close is propagated, and the other direction continues. A broken connection is reset on the other side,
//     so that a truncated response is never mistaken for a complete one.
//   - The kernel moves the data (splice); this process buffers none.
//   - A port has at most [maxConnections] connections. Further ones are refused.
//
// The target sees the address of this host, not that of the client. A program that listens on all addresses of this
// host therefore gets its connections directly while it is healthy ([Route.Standby]).
//
// Rejected: nftables rules, which would have to coexist with those of kube-proxy, and leave connections half open when
// the address moves; the PROXY protocol, which the components do not support; taking the targets from the service
// that they provide, which fails exactly when the list is needed.
package proxy
