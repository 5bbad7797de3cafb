// Package pxe implements the boot server, which boots blank machines into a Roost release over the network.
//
// Network boot involves four protocols. The usual setup uses four independent programs (dnsmasq, tftpd, nginx and a
// script), so a host that one refuses is still served by the next. Here a single [Assigner] decides which machine may
// boot which release, and DHCP, proxyDHCP and BINL (port 4011), TFTP and HTTP consult it for every request.
//
// The server sends one signed file, the UKI, directly to UEFI firmware: by TFTP to PXE clients and by HTTP to HTTP
// boot clients. Both are always enabled, because firmware tries them in its own order. The initrd in the UKI then
// downloads the root image over HTTP. BIOS machines get iPXE and a script that loads the kernel and initrd from the
// same UKI. A UEFI machine whose NIC runs iPXE gets a script that starts the UKI.
//
// An interface is served over IPv4 or, in Own mode with an IPv6 range, over IPv6.
//
// Promises: file names are matched exactly, and no client string is used as a path; TFTP and HTTP serve nothing to a
// host without a valid lease (in proxy mode, without a recent offer); work is bounded per host and in total; leases
// survive restarts (package lease). An interface in Own mode answers only boot requests and the machines of the
// [Roster] until a probe has found no foreign DHCP server, and reports one that it finds. Interfaces are served
// independently: if one changes its link or address, or is recreated, its sockets are reopened within two seconds
// without affecting the others.
//
// This package is not a root of trust. The boot network is untrusted, and DHCP and HTTP are unauthenticated. Secure
// Boot and the root hash in the signed UKI verify the software that boots, regardless of its source.
package pxe
