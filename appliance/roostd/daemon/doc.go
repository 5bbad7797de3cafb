// Package daemon wires up the parts of roostd, by hand and in one visible order.
//
// [Run] selects one of three roles from the machine's boot record and identity:
//
//   - An unknown machine, booted from the network or a disc: an [enroll.Agent] reports it to the site, and installs the
//     release that the site grants.
//   - An installed host: a [host.Agent] sends heartbeats. Its parts, one for each manager of the site, act on the
//     responses.
//   - A controller: an installed host that also runs the site's control plane, in a separate process ([control.Run]).
//
// The control plane is a separate process because etcd exits when the disk is full or its data is damaged. The host
// can then still report, update and roll back.
//
// The other verbs of roostd run once, at boot or for an operator: [State], [Render], [Grow] and [PrintGates].
package daemon
