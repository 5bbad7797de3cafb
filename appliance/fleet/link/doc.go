// Package link is the transport between a hub and its sites and users.
//
// A client dials wss://HUB/link, directly or through an HTTP proxy. Mutual TLS 1.3 runs inside the WebSocket, and
// HTTP/2 inside that. The outer TLS is not verified, because the inner one authenticates the hub by its pinned key.
// The link therefore passes NAT, inspecting proxies and load balancers, and depends on no clock and no public CA.
//
// A call is a full-duplex HTTP/2 request that carries the bytes of one connection.
//
// Promises: every stage of a connection has a deadline; an idle link has only the hub's keepalives; [api.MaxCalls]
// stalled calls do not block other requests.
//
// Rejected: WireGuard and QUIC, which need UDP; a stream multiplexer, which would still need HTTP on top.
package link
