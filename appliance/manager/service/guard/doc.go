// Package guard is the process on every host that sends heartbeats, holds the host's lease, and freezes its guarded
// workloads when that expires. On a voter it also answers heartbeats. It is separate from the daemon and the control
// plane, which may hang or restart for minutes. It uses neither the store nor a disk.
//
// [Guard] is the state machine, and [Run] connects it to the network, the watchdog and its files.
//
// Promise: once a majority of a lease's voters report it as expired, no guarded workload of that boot runs.
//
//  1. A lease ends [LeaseTime] after the host sent the newest heartbeat that a majority granted. Delay only shortens
//     it.
//  2. The guard feeds the watchdog only while the lease holds or the workloads are frozen. They therefore stop at most
//     the watchdog's timeout after the lease, even if the guard hangs.
//  3. A revocation is on the voter's disk before the voter enforces it. After a restart, a voter assumes that it has
//     just renewed every lease.
//  4. Any two majorities share a voter. So if a majority has granted nothing for [RevocationTime], the last lease has
//     ended, and no new one can begin.
//
// All times are on CLOCK_BOOTTIME. Hosts need only agree on its rate. The margin must also cover a pause of the guard
// between its check of the lease and the feed that follows.
//
// Rejected: leases from the store's leader, because an election or a full store would stop workloads; resetting a host
// that loses the site, because the failure of a switch would then restart all hosts.
package guard

import "time"

// Port is the UDP port of heartbeats.
const Port = 7445

// Timers of the protocol.
const (
	Interval    = 500 * time.Millisecond // time between heartbeats
	PathTimeout = 2 * time.Second        // time without a heartbeat, after which a path is down
	LeaseTime   = 10 * time.Second
	margin      = 5 * time.Second // time for clock rates, and for the lifetime of a service's address
)

// RevocationTime returns the time from the last renewal of a lease until the host has certainly stopped its workloads.
func RevocationTime(watchdog time.Duration) time.Duration {
	return LeaseTime + watchdog + max(margin, watchdog/2)
}
