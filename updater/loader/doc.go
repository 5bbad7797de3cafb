// Package loader reads and replaces the boot loader on a host's two EFI system partitions.
//
// The primary partition (ESP-A) boots the host, and has two copies of the loader. The rescue partition (ESP-B) has the
// same loader, and the committed UKI with its add-ons. It boots if the firmware cannot use the primary one, and once
// to try a new loader. Package updater orders the steps.
//
// Promises:
//   - After a power cut, each copy on the primary partition is complete, or the firmware skips it.
//   - A complete copy is replaced only while the other one is complete.
//   - After a power cut, the rescue partition is complete, or has no file system.
//
// Rejected: replacing the loader without a trial, as bootctl does (a faulty loader costs a visit); swapping the roles
// of the partitions (it depends on NVRAM, which firmware loses); changing the rescue partition file by file (it would
// need a second implementation for a missing or damaged file system).
package loader
