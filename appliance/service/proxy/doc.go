// Package proxy forwards TCP connections from the site's virtual IPs to the host that serves them.
//
// Clients reach a site at its virtual IP, whichever controller is active. The control planes of components run on only
// one controller. To make them available at the virtual IP too, the active controller listens on their ports and
// forwards the connections.
//
// Promises:
//   - A connection lasts as long as both ends do, even if it is idle for hours. A dead peer is detected within a
//     minute (TCP keepalive).
//   - A half-close is propagated, and the other direction continues. A broken connection is reset on the other side,
//     so that a truncated response is never mistaken for a complete one.
//   - The kernel moves the data (splice); this process buffers none.
//   - A port has at most [maxConnections] connections. Further ones are refused, as are all while the target is
//     unreachable.
//
// The target sees the address of this host, not that of the client.
//
// Rejected: nftables rules, which would have to coexist with those of kube-proxy, and leave connections half open when
// the address moves; the PROXY protocol, which the components do not support.
package proxy
