// Package data backs up the VMs, volumes and images of a site that has the setting backup.data, and restores them.
//
// The active controller records a job in the store, and runs it one item at a time. A VM's host takes the snapshots of
// its disks, on an order of [Topic]; backupd takes the others, and copies all of them from Ceph to the target. The
// target alone lists the backups. The store has only the last jobs.
//
// Promises: a site without the setting is not touched. A job that a failover interrupts runs again. The failure of one
// item does not stop the others. Data that has no backup and is not excluded raises an alarm.
//
// Each volume keeps the snapshot of its last backup, so that the next one reads only the changes. Cinder removes it
// with the volume. Nova would leave a disk with a snapshot behind, so its own disks keep none, and are read in full.
//
// Data on a host's own disk is read in full. The host sends it to the active controller, which relays it to backupd.
//
// Another kind of data needs a list of its items, and an order with which its host takes a snapshot. The worker, the
// retention and the alarms depend on no kind.
//
// Rejected: freezing or pausing through nova, which takes seconds and leaves the VM so if the controller fails; and a
// unit for backupd, which would outlive a failover.
package data
