// Package tftp implements a read-only TFTP server for boot files.
//
// TFTP waits for an ACK after every block, so it transfers one block per round trip unless both sides negotiate
// windows (RFC 7440). UEFI firmware (EDK2) requests windows of four blocks, but the common Go server,
// github.com/pin/tftp, ignores that option. This package therefore listens, authorizes requests and sends windowed
// transfers itself. It passes other requests, normalized, to pin/tftp.
//
// Promises: a peer that Find does not recognize receives nothing. A request with options gets only a small OACK, at
// most three times a second apart, until the peer acknowledges it, so a forged source address causes no amplification.
// A client that stops responding times out after eight seconds. Names are matched exactly; there are no directories or
// paths. Transfers are limited per host and in total. A client that queries only the size (EDK2 does, and then aborts
// with error 8) is answered without opening the file and does not count as a failure.
//
// The retransmission timeout follows the measured round trip instead of a fixed second, so each lost packet costs
// milliseconds. A duplicate ACK retransmits a window at most once, and never a single block (Sorcerer's Apprentice,
// RFC 1123 §4.2.3.1).
//
// Rejected: pin/tftp for everything (no windows; options are case-sensitive, with a fallback to 512-byte blocks; five
// seconds per lost packet by default); its "anticipate" mode (sends blocks that firmware does not expect); dnsmasq or
// atftpd (they cannot share the boot decision).
package tftp
