// Package daemon puts the parts of roostd together, by hand and in one visible order.
//
// A machine is one of three things, and [Run] decides which by its boot record and its identity:
//
//   - unknown, booted from the network or a disc: an [enrol.Agent] reports it to the site and installs what the site
//     grants;
//   - an installed host: a [host.Agent] sends heartbeats, and its parts, one for each manager of the site, act on the
//     answers;
//   - a controller: such a host, and beside it, in a program of its own ([control.Run]), the control plane of the site.
//
// The control plane has its own program because the store's engine ends the process that it is in when the disk is
// full or its data are damaged. The host then still reports, updates itself and rolls back.
//
// The other verbs of roostd run once, at boot or for a person: [State], [Render], [Grow], [PrintGates].
package daemon
