// Package disk reads, creates and edits the partition table of a Roost host: a GPT (UEFI 2.10, chapter 5) with two EFI
// system partitions, two slots (each a root and a verity partition) and the state partition.
//
// The partition names, types and GUIDs defined here are the contract between the builder, the installer, the slot
// writer and the initrd. File systems and bootable media are in the subpackages esp and media, which depend on
// go-diskfs. This package avoids that dependency because the initrd imports it.
//
// Promises: a table is accepted only if its checksums and entries are valid; a crash at any write during an edit
// leaves either the old or the new table. The backup copy is written and flushed before the primary is modified.
//
// Rejected: go-diskfs in this package (it adds a megabyte to the initrd; package media, which does not run on hosts,
// does use it); sfdisk or sgdisk (Roost needs only Go and Linux).
package disk
