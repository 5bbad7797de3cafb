// Package updater updates the operating system of a host. A release is downloaded, written next to the running one,
// verified, given a trial boot, checked by health gates and committed. If that fails, the host rolls back
// automatically and reports why.
//
// [Step] is a pure state machine: it maps a state and an event to the next state and action. [Updater] performs the
// actions through small interfaces and feeds the results back to Step. Each state is persisted before its action
// runs, so the action is repeated after a crash. Every action is idempotent.
//
//	idle → fetched → written → verified → armed → (reboot) → trial → healthy → committed
//	                                                           └─────→ rolling back → (reboot) → returned → rolled back
//
// Promises:
//   - Only one update runs at a time. A release that does not fit, is for another architecture or recipe, is older, is
//     unsigned or has failed before is refused before its parts are downloaded.
//   - Gates are differential: only those that passed before the update, and new ones for units and programs, must pass
//     after it, so an existing fault
//     neither blocks an update nor fails it.
//   - A failed release, identified by its manifest digest, is refused until an operator clears it.
//   - A rollback restores the state directories that the recipe marks for it. An update is refused if their snapshot
//     would not fit; see package snapshot.
//   - An update by delta passes the same checks as a full image, which it falls back to.
//   - After a rollback, the host reports the cause (gate, panic, hang, rejected by the firmware, requested), the failed
//     gates, the last log lines of the failed boot and its pstore records.
//   - A trial that has skipped release 0.4 is rolled back at once; see [Updater.RejectSkip].
//   - A release can be downloaded ahead of its update without a change of any slot; see [Stage].
//   - A changed selection of kernel add-ons gets a trial boot too; see [Updater.ReconcileAddons].
//   - So does a new boot loader, from the second EFI system partition; see [Updater.ReconcileLoader].
//
// Rejected: committing as soon as the daemon starts (too early); waiting a fixed time (too late); relying only on user
// space for the rollback (it does not run after a kernel panic; see package boot).
package updater
