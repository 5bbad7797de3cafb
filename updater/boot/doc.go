// Package boot controls which unified kernel image (UKI) a host boots next.
//
// The state is stored on the EFI system partition itself. A UKI on trial has counters in its file name (UAPI.1 Boot
// Loader Specification, boot counting), which systemd-boot decrements before it starts the file. A kernel that panics
// or hangs therefore uses up its attempts without having to report anything, and a host whose NVRAM was wiped still
// boots.
//
// Promises:
//   - The running UKI and the fallback UKI are never removed before another good one is written and read back.
//   - Every operation is idempotent and may be interrupted by a power loss at any point; the host then boots a version
//     that was good. Renames on FAT are not atomic: they may leave both names, neither, or the new name without
//     content. A file that must not be lost is therefore copied to its new name before the old one is removed.
//   - [Model] predicts the behavior of firmware and systemd-boot 257 for any content of the partition. It is consulted
//     before arming, and the tests check every state against it.
//   - The kernel add-ons of a good UKI change only to a set that has booted. The loader counts UKIs and not add-ons,
//     so a new set is tried with a counted copy of the UKI, which has its own add-on directory.
//
// Rejected: LoaderEntryDefault and BootNext (firmware loses, fills up and wears out NVRAM); GPT attribute counters
// (they need a custom loader); a symlink or "current" file (no loader reads it); add-ons in loader/addons (they apply
// to the fallback too); a UKI profile for each selection (profiles cannot be combined).
package boot
