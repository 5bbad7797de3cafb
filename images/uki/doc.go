// Package uki assembles and reads unified kernel images (UAPI.5). A UKI is one PE file that combines systemd's stub
// with a kernel, initrd, command line and os-release. Firmware verifies and starts it like any EFI binary.
//
// The command line contains the root hash, so the signature of the UKI covers every byte that will run. The boot
// server reads UKIs to extract the kernel and initrd for BIOS machines, and the initrd uses the same rule to parse the
// root hash. Signing is in the subpackage authenticode, so that readers do not link it.
//
// Promises: the output is deterministic; the file has no gaps, so the signature covers all of it; [Open] validates
// every offset; a command line with two root hashes is always rejected.
//
// Rejected: objcopy and ukify (host tools, and objcopy leaves gaps); multi-profile UKIs (not needed until there is a
// recovery profile).
package uki
