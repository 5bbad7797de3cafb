// Package dump moves dumps of OpenStack's databases between the host of its control plane and the active controller,
// for backups and restores.
//
// The [Manager] requests a dump through package poll, and the host's [Agent] uploads it. For a restore, the manager
// stages a dump and orders the restore in the placement; the host then downloads the dump.
//
// Promises: only the host with the control plane may upload a dump, and only on request; only that host may download
// one, and only while its restore is pending; an incomplete dump never replaces the last one; a host that is offline,
// or runs a release without this package, does not delay a backup.
//
// Rejected: dumps in the store, because they are too large for a replicated log; copies of a staged dump on the other
// controllers, because the operator can repeat a restore that a failover has interrupted.
package dump

import "time"

// Topic is the topic of package poll.
const Topic = "openstack-dump" // frozen: part of a route

const (
	backupTimeout = 30 * time.Second // time for a backup to wait for a dump
	listTimeout   = 2 * time.Minute  // time for a list of changes to wait for one
	dumpTimeout   = 15 * time.Minute // time for a host to create and upload one
)

// order is the orders of [Topic].
type order struct {
	ID string `json:"id,omitempty"` // ID of the requested dump, random; empty: none
}

// failure is the status of [Topic]. It is empty unless the requested dump has failed.
type failure struct {
	ID    string `json:"id,omitempty"` // ID of the order
	Error string `json:"error,omitempty"`
}
