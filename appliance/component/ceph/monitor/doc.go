// Package monitor runs the Ceph monitor of this host ([Daemon]), and observes it ([Watcher]).
//
// Only the placement's founder creates the cluster, and not if one of its disks has an OSD of it. Every other monitor
// starts from the map of a quorum, so it can only join. A monitor runs as long as it is in the cluster's map,
// regardless of the placement, and its database is then renamed. When no quorum can form, an operator starts a rebuild
// ([Rebuilder]).
//
// Rejected: sending a rebuilt database between hosts. The monitor starts where the newest map is, and Ceph moves it.
package monitor
