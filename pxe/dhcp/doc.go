// Package dhcp implements a DHCPv4, proxyDHCP and DHCPv6 server for network boot.
//
// A boot server must send firmware exactly the format that its parser expects, and must keep its boot replies
// consistent with the addresses that it assigns. [Engine] handles one packet at a time. In Own mode it assigns
// addresses from a lease store and adds boot options; in Proxy mode it sends only boot options, next to a foreign DHCP
// server. [Server] connects an Engine to a socket. [Probe] detects foreign servers.
//
// Promises: every reply carries option 54, echoes options 61, 82 and 97, has the boot file in both the file field and
// option 67, preserves the broadcast flag and respects the client's option 57. An ACK is sent only after the lease is
// durable. An address that another machine uses is not offered ([Detector]). In Proxy mode the engine answers a
// REQUEST only on port 4011, never on port 67, where firmware would mistake the reply for its lease and fail. No
// packet causes a panic, and malformed packets get no reply.
//
// [Server6] serves an IPv6 subnet in Own mode, with the same leases and boot decisions by MAC address. It assigns one
// address to each on-link machine, and ignores relays, prefix delegation, CONFIRM and INFORMATION-REQUEST.
//
// Rejected: github.com/insomniacslk/dhcp as the DHCPv4 codec. It drops packets without an End option, ignores
// options in overloaded fields, truncates long boot file names, and needs 63 allocations per reply (13 µs, against
// under 2 here). Tests use it as an independent implementation, and Probe uses it as its codec. Also rejected: an
// embedded Kea or dnsmasq, which could not share its boot decisions with TFTP and HTTP.
package dhcp
