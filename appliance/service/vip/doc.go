// Package vip holds the addresses of a site: those at which it is reached whichever controller is active.
//
// The active controller has them beside its own addresses, in the same network, and tells the network so. When another
// controller becomes active, that one does the same; clients then reach it within milliseconds.
//
// Promises:
//   - The kernel takes an address away after [lifetime] unless the [Holder] renews it. A process that died or hangs
//     cannot keep it.
//   - An address that the site does not own yet is probed first (RFC 5227, RFC 4862), and not taken from a machine that
//     has it. A takeover of an owned address does not wait for that: only the previous controller can have it. If a
//     machine still answers for the address later, this one gives it up and [Holder.Trouble] names the other.
//   - An address that somebody removes returns within a second.
//   - No connection of this host starts from such an address: it is deprecated from the beginning (RFC 4862 section
//     5.5.4). By that, too, others tell it from the host's own.
//
// Rejected: VRRP, which elects a holder of its own, while the store has elected one already; a virtual MAC address,
// which needs an interface that systemd-networkd would configure, too.
package vip
