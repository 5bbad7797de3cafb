// Package data backs up the data of a site that has the setting backup.data, and restores it.
//
// The active controller records a job in the store, and runs it one item at a time. Each component is a source of items
// (source.go). backupd copies their data between Ceph and the target. Hosts get orders of [Topic]: to freeze a volume,
// to take the snapshots of a VM, or to transfer data that is on their own disks. The target alone lists the backups;
// the store has only the last jobs.
//
// A daily run saves all items. Frequent runs between those save the disks whose changes Ceph tracks (frequent.go).
// Each job is an operation (operation.go). The restore of a VM is one too: package vm runs its steps in it.
//
// Promises: a site without the setting is not touched. A job that a failover interrupts runs again. The failure of one
// item does not stop the others, and a later run repeats only what is missing. A restore of all items ends with the
// list of what did not come back, including workloads that do not run (workloads.go). Data that has no backup and is
// not excluded raises an alarm. Restored data gets its name only when it is complete. After Ceph has started empty, or
// on a new machine, no backup records that state, and service groups create no empty volumes (hold.go).
//
// Each image keeps the snapshot of its last backup, so that the next one reads only the changes. Cinder and the volume
// driver remove it with the volume. Nova would leave a disk with a snapshot behind, so its own disks keep none, and are
// read in full.
//
// Rejected: freezing or pausing through nova, which takes seconds and leaves the VM so if the controller fails; a unit
// for backupd, which would outlive a failover; a restore into the image itself, which a failure would leave half
// written; and a scratch image for the weekly test, for which a nearly full Ceph has no room.
package data
