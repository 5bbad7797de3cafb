// Package tunnel carries TCP connections between an operator's computer and a site. It has the names of targets, and
// both ends of the protocol.
//
// Each connection is one full-duplex HTTP/2 request to a route of the site's API, so all connections of a command
// share one TLS connection, and one call through a hub. Both bodies consist of frames, because Go's HTTP/2 server
// cannot end a response before the request, and lets one request that is not read block all others. A frame is a type
// of one byte, the length of its payload in two bytes (big-endian), and that payload:
//
//	0  data  1 to 16384 bytes of the connection
//	1  end   the sender has closed its direction; no payload
//	2  ack   the receiver has delivered 8 further data frames; no payload
//
// At most 32 data frames may be unacknowledged. The site ends the response when both directions have ended. A body
// that ends without the frame end resets the connection.
//
// Promises: each direction closes by itself; a broken connection is reset, and never looks complete; a connection
// buffers at most 512 KiB at each end; one that is not read delays no other.
//
// Rejected: a WebSocket for each connection (each would need a call, of which a person has seven); SSH or another
// multiplexer inside one request (it would repeat the streams, failover and revocation that the API has); larger
// windows for all of the API's connections (callers without a certificate could fill them).
package tunnel
