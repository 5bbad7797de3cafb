// Package vip holds the site's virtual IPs, at which clients reach whichever controller is active. Operators know them
// as site addresses. A [Pool] holds the addresses of Kubernetes' load balancers in the same way.
//
// The active controller adds them to the interface that has its own address in the same network, and announces them
// with gratuitous ARP or neighbor advertisements. After a failover the new active controller does the same, and
// clients reach it within milliseconds.
//
// Promises:
//   - The kernel removes an address after [lifetime] unless the [Holder] renews it, so a dead or hung process cannot
//     keep it.
//   - An address that the site does not own yet is probed first (RFC 5227, RFC 4862), and is not taken from a machine
//     that has it. A takeover of an owned address skips the probe, because only the previous controller can have it.
//     If another machine still answers for the address later, this one releases it, and [Holder.Err] names the other.
//   - An address that another process removes is restored within a second.
//   - No outgoing connection uses a virtual IP as its source, because it is deprecated from the start (RFC 4862
//     section 5.5.4). The flag also distinguishes it from the host's own addresses.
//
// Rejected: VRRP, which would hold its own election although the store has already elected a leader; a virtual MAC
// address, which needs an interface that systemd-networkd would also configure.
package vip
