// Package labdisk emulates the disk and firmware of a lab container: two slots and an EFI system partition as plain
// files, and a loader that boots from them.
//
// The updater treats a [Disk] like a real one (package slot) and performs every step: download, write, verify, arm,
// reboot, check, and commit or roll back. The loader follows the model of firmware and systemd-boot in package boot,
// which real boots have validated. The effects of a release on components and their state, and its behavior on
// failure, can therefore be tested at native speed.
//
// It does not cover the partition table, FAT, power cuts, dm-verity, or the release's own kernel and initrd.
package labdisk
