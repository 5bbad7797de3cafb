// Package proxy passes TCP connections from addresses of the site to the machine that serves them.
//
// People and programs reach a site at its floating address, whichever controller is active. Control planes of
// components run on one controller only. So that they, too, answer at that address, the active controller listens there
// at their ports and passes on what comes.
//
// Promises:
//   - A connection lives as long as its two ends do, silent for hours or not. An end that is gone without a word is
//     noticed within a minute (TCP keepalive).
//   - The end of one direction is passed on, and the other goes on. A broken connection ends broken at the other side,
//     not in order, so nobody takes half an answer for a whole one.
//   - The kernel moves the data (splice); this process holds none.
//   - A port has at most [most] connections. More are refused, as are all while the target does not answer.
//
// The target sees the address of this machine, not that of the client.
//
// Rejected: rules of nftables, which would have to live beside those of kube-proxy, and leave connections half open
// when the address moves; the PROXY protocol, which the components do not read.
package proxy
