// Package diagnosis lets operators examine a host without a root shell: what uses its disk, which machines it reaches,
// and which packets it sees. It also relays the root shell of package shell.
//
// [Manager] is the controller side, and [Agent] the host side. Package remote carries the requests between them.
//
// Promises: no diagnosis writes to the host's disk, so each works when that is full. Each has a time limit, and a
// capture also a size limit. A ping never reaches a loopback, link-local or metadata address, and sends no data over
// TCP. tcpdump parses packets as an unprivileged user that can read none of the host's state. Pings, captures and
// shells are audited before they begin.
//
// Rejected: a list of permitted commands over SSH (no roles, no audit log, and no console); capture files on the host
// (they fill its disk, and outlast the request); a capture in Go (filters need the compiler of libpcap).
package diagnosis
