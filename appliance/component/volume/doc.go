// Package volume is a CSI driver that provides Kubernetes volumes on Ceph: RBD images, or CephFS subvolumes, which
// several pods can write to at the same time.
//
// [Driver] serves the three CSI services on one socket and registers with the kubelet. It creates, resizes and deletes
// volumes with the release's rbd program, and maps them with the kernel's rbd driver. The upstream
// external-provisioner and external-resizer sidecars forward requests from Kubernetes. [Releaser.Release] unmounts all
// volumes of the host before Ceph stops at shutdown.
//
// Promises: every call is idempotent, also after a crash; only one host at a time writes to a volume, which Ceph's
// exclusive lock enforces, not bookkeeping; a device that was ever used is not formatted: a new volume is marked
// before and after mkfs, and one without a mark must be blank; keys are never passed as arguments, rbd reads them from
// a file.
//
// A volume ID is POOL/IMAGE; shared volumes use the CephFS data pool. Snapshots and clones are not supported yet.
//
// A shared volume is a CephFS subvolume with a quota. The Ceph manager creates and deletes it, and the kernel client
// mounts it. The driver's Ceph user can access only these subvolumes and their objects.
//
// Rejected: ceph-csi, the usual driver (it links librbd and librados, so it needs a C compiler, and the image needs a
// second copy of both); pods for the driver and sidecars (containers with root on the host are services with more
// steps, and volumes must outlive pods); VolumeAttachment objects (Ceph's lock identifies the writer more reliably
// than a record in Kubernetes); rbd-nbd and ceph-fuse (one process per volume, which must survive restarts of the
// daemon); a second driver for shared volumes (it needs its own provisioner and resizer: 80 MB of memory).
package volume
