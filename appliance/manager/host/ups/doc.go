// Package ups shuts a site down before the battery of its UPS is empty, and brings it back when the mains return.
//
// Each controller reads the UPS through Network UPS Tools ([NUT]): from its own driver and upsd, or from another NUT
// server. Its API passes the reading on to all hosts, also without a quorum. The [Agent] of each host applies the same
// rules to it (policy.go). [Manager] follows the agent of the active controller: it raises the alarms, and requests
// the site's shutdown. A host that gets no order begins that shutdown alone.
//
// A host that is off starts only when its power is cut and restored. So a controller has the UPS cycle its output
// after the workloads have stopped, and a host powers off only if it has seen that the UPS accepted. Otherwise it
// restarts: the mains may be back, or the UPS cannot or may not cycle. In both cases the next boot starts no workloads
// until the mains are stable and the battery could bridge another shutdown. An empty battery then cuts off only hosts
// that run nothing.
//
// The UPS of another server is never cycled, because that server may run on it.
//
// Promises: lost contact on mains never causes a shutdown, and neither does a low battery on mains. upsd listens only
// on the loopback address, and its one command needs a password that only root can read. Hosts accept readings only
// from the site's controllers.
//
// Known limits: the protocols to another NUT server and of SNMPv1 and v2c are not authenticated. Some small UPSes
// cycle after a minute, whatever the delay; the workloads have stopped by then. A UPS may accept the command and
// ignore it, and then only the alarm of the hardware clock starts a host.
//
// Rejected: upsmon on each host, which needs upsd open to the network and knows no order among hosts; NUT's hook at
// the end of a power-off, which has no network and which the hosts' deadline may skip; the existing Go clients of NUT,
// which are unmaintained and cannot track the result of a command.
package ups
