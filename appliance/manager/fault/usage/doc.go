// Package usage measures what hosts use, and keeps a year of graphs of them, of VMs and of Ceph's capacity.
//
// A host's [Agent] turns the kernel's counters into rates and adds them to its heartbeat, so restarts, counter resets
// and the host's clock never reach the site. Every ten seconds, the [Manager] on the active controller adds the latest
// rates, the worst alarm and a running update to a ring of rows for each period, as RRDtool does.
//
// Heartbeats also carry the counters of VMs, and the last observations of Ceph, pods and claims. Those have no history:
// the active controller keeps the newest ones for metrics and diagnoses, until they are half a minute old.
//
// Every controller has a complete copy. Changed rows are lines of text with a checksum, which a controller appends to
// one file and serves to the other controllers. Merging rows is idempotent and commutative, so loading the file,
// replication and catching up after an outage are one operation.
//
// Promises: memory and disk space are bounded for each host; nothing is written to the store; a power cut loses at most
// five minutes, and a failover half a minute; a damaged line loses only its row; a wrong clock overwrites only as much
// history as it lasts; no failure of this package stops a host or a control plane.
//
// Rejected: history on each host (no graphs of a host that is down, which is when they are needed); the store (a write
// for each sample, and backups that grow); Prometheus's TSDB (no downsampling, and its size and memory); Whisper files
// (four pages of flash rewritten for each host and flush); bbolt (a damaged file crashes the process); marks from the
// event log (it covers 90 days, and has no index by host).
package usage

import "time"

const (
	sampleInterval = 10 * time.Second
	maxSampleAge   = 3 * sampleInterval // an older sample is not current
	pullInterval   = 30 * time.Second
	saveInterval   = 5 * time.Minute
)
