// Package pxetest simulates machines that boot from the network. Each performs the steps of a real boot (DHCP, TFTP or
// HTTP, DHCP again as the initrd, HTTP for the root image) without firmware, so a test can run a thousand of them.
//
// All machines of a [Relay] share one socket. The relay acts as a DHCP relay agent, which works over loopback and
// without privileges, unlike broadcasts.
package pxetest
