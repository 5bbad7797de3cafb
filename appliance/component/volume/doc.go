// Package volume is a CSI driver that provides Kubernetes volumes on Ceph: RBD images, or CephFS subvolumes, which
// several pods can write to at the same time.
//
// [Driver] serves the three CSI services on one socket and registers with the kubelet. It creates, resizes and deletes
// volumes with the release's rbd program, and attaches them with the kernel's clients. A host without those, such as a
// lab's container, uses [FUSE]. The upstream provisioner, resizer and snapshotter sidecars forward requests from
// Kubernetes. [Releaser.Release] unmounts all volumes of the host before Ceph and the network stop at shutdown.
//
// Promises: every call is idempotent, also after a crash; only one host at a time writes to a volume, which Ceph's
// exclusive lock enforces, not bookkeeping; a device that was ever used is not formatted: a new volume is marked
// before and after mkfs, and one without a mark must be blank; keys are never passed as arguments, rbd reads them from
// a file.
//
// A volume ID is POOL/IMAGE; shared volumes use the CephFS data pool. No volume records a monitor.
//
// A shared volume is a CephFS subvolume with a quota. The Ceph manager creates and deletes it. The driver's Ceph user
// can access only these subvolumes and their objects.
//
// The driver reports a volume that fails or cannot be mounted to the daemon (fault.go). [Driver.Repair] makes the
// repairs that can lose files, on request and after a snapshot.
//
// [Local] is a second driver, for volumes on the host's own disk (package local).
//
// # Snapshots and clones
//
// A snapshot ID is POOL/VOLUME@NAME. A snapshot is crash-consistent, and exists once it is in the catalog (catalog.go).
// Volumes, snapshots and clones can be deleted in any order.
//
// A snapshot of an RBD volume is a clone that nothing writes to (clone.go). A new volume is cloned under a temporary
// name, and flattened if it would have eight ancestors. Its first mount grows the file system (prepare.go). A deleted
// image that has clones waits in the pool's trash; each deletion removes those that have none left. librbd can do that
// itself (rbd_move_parent_to_trash_on_remove), but misses images after a crash, and Ceph 18's Python binding cannot
// list such a trash.
//
// A snapshot of a shared volume is one of its subvolume, and a clone is a copy (cephfs_clone.go).
//
// # Moving a volume
//
// A host acquires the lock of an image when it attaches it, and keeps it until it detaches it. If another client has
// the lock, the image's watchers decide (lock.go):
//
//   - The holder is a watcher. It is alive, or has been silent for less than 30 seconds. The call waits for a minute,
//     and then fails. The lock is never taken from it.
//   - The holder is no watcher. It has lost power, is cut off, or is this host before a reboot. The driver blocklists
//     it for ten years, and then breaks the lock. If the old client returns, all its requests fail (stale.go).
//
// A holder that is cut off keeps its lock until another host wants the volume, and continues when it returns.
//
// A pod with a volume is a guarded workload (guard.go). If the site fences its host, Ceph blocklists the host and drops
// its watches, so the second case applies without the wait.
//
// Rejected: ceph-csi, the usual driver (it links librbd and librados, so it needs a C compiler, and the image needs a
// second copy of both); pods for the driver and sidecars (containers with root on the host are services with more
// steps, and volumes must outlive pods); VolumeAttachment objects (Ceph's lock identifies the writer more reliably
// than a record in Kubernetes); user-space clients on all hosts (a process and 60 MB for each volume);
// qemu-storage-daemon and rbd-fuse (they hand the lock to any client that asks, and take it back at their next write);
// rbd-nbd (nbd devices have no namespace, and many kernels that run a lab have none); a second driver for shared
// volumes (it needs its own provisioner and resizer: 80 MB of memory).
package volume
