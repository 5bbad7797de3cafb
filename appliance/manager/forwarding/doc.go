// Package forwarding is the site's side of tunnels: it resolves a target, audits it, and connects to it. Package tunnel
// carries the data, and package server checks the caller's role.
//
// A caller names a VM, a service, a BMC or OpenStack, never an address. Guests and the users of Kubernetes control much
// of what resolves such a name, so each source of an address has its own check:
//
//   - A guest can report, lease or announce any address. A filter on the socket therefore drops every packet that does
//     not come from the MAC address of the VM's port. Such an address works only on a network of this controller.
//   - A service can name any machine. Only its selector is used, and only pods in the pod network.
//   - kube-proxy translates even this host's connections to any address that a service lists as an external IP. A
//     connection that the kernel has redirected is closed before it carries data.
//
// Promises: no connection goes to a loopback, link-local, multicast or unspecified address, or to a host, except for
// the public ports of OpenStack; no connection is opened before its target is in the audit log; a burst of connections
// costs one lookup and one record; all connections end with the epoch, because a controller that is cut off would not
// learn of an operator's removal.
//
// Rejected: comparing the neighbor table with the port (a guest can change it between the check and the connection);
// searching the network for a VM's MAC address (it would scan the site's LAN); a service's cluster IP (its endpoints
// are the user's choice).
package forwarding
