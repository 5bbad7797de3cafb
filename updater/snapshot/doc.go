// Package snapshot copies the state of components before a new release modifies it, so that a host can roll back.
//
// A recipe declares a rollback policy for each state directory: keep it (the default), restore it, or drop it. This
// package implements these policies.
//
//	wanted ──(first boot of the new release, before its units)──→ kept ──(boot of the old one)──→ returning ──→ wanted
//	                                                               └──(next trial boot)──→ returning ──→ wanted ──→ kept
//
// The snapshot is taken during the first boot of the new release, not before the reboot. At that point nothing writes,
// no unit has to be stopped, and a power cut between arming and the reboot cannot leave the trial without a snapshot.
// The old release lists its directories in a record that is written before the new one can boot, and the new release
// adds its own.
//
// Promises:
//   - Units of the new release start only after the snapshot is durable, and units of the old one only after the
//     restore is complete.
//   - A power cut at any point leaves each directory as the old or the new release had it, never a mixture, and the
//     next boot continues the work.
//   - Every trial boot starts from the old state, because a power cut, panic or hang may have interrupted a migration.
//   - There is at most one snapshot. It is deleted when the next update begins, or an hour after the commit ([Grace]).
//     A later restore would lose more than it saves, so a requested rollback is then refused.
//   - An update whose snapshot would not fit is refused before anything is downloaded.
//
// A restore only renames directories, so it needs no time or space. The data of the new release is removed later,
// while the host is running. A snapshot costs one read and write of the data, or nothing on a file system with
// reflinks (XFS, Btrfs).
//
// Rejected: an overlay during the trial (it defers the entire cost to the commit, when the changes must be merged under
// running databases); hard links (databases write in place); copying while units run (the copy is inconsistent);
// stopping the units in the running system (a longer outage than the reboot itself).
package snapshot
