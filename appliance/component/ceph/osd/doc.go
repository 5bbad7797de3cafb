// Package osd runs one OSD for each configured disk of this host.
//
// Disks are identified by their on-disk label, never by path, so a reinstalled host adopts the OSDs that it finds
// ([Inventory]). A disk with other data, or with an OSD of another cluster, is left untouched unless its entry sets
// wipe. Creating an OSD is resumable: [Daemons] records it in osds.json and marks the disk before it writes anything
// else. [Remover] purges an OSD only if its disk is marked as gone, is retired, or is recreated at an operator's
// request.
//
// The OSDs of a host restart one at a time, and not while an OSD is being created ([Restarter]). A broken one is
// restarted after growing delays ([Supervisor]).
//
// Disks have the layout of ceph-volume raw, which can list them. They are created with ceph-osd directly and in
// parallel, because ceph-volume handles one at a time and runs several programs for each.
package osd
