// Package install installs a release on a blank disk. It writes the partition table, the state partition with the
// host's identity, slot A (with the updater's slot writer), the EFI system partition and the firmware boot options.
//
// Promises: a disk with any content is refused, with a list of that content, unless wiping is requested; a disk in use
// is always refused. Wiping erases the signatures of arrays, pools and volume groups before any data. The disk becomes
// bootable last, so after a power cut at any point the machine either boots the complete system or finds nothing to
// boot and returns to network boot. Firmware boot options are helpful but not required. The same request resumes an
// interrupted installation without permission to wipe, because its seed determines the disk GUID.
//
// The running discovery system creates and populates the state file system with one mkfs.ext4 call, at an offset on
// the disk device. That needs no partition node and no mount, and the file system never exists without the identity.
// The private key is written to no other disk. The EFI system partition is unprotected and holds no secrets.
//
// Disk content is detected with wipefs and blkid, which are in every image. siderolabs/go-blockdevice recognizes 14
// kinds of content, while util-linux recognizes over a hundred, including the metadata of RAID controllers.
//
// Rejected: formatting the state partition at first boot (the identity would have no location until then); kernel
// partition nodes (the kernel would have to reread the table); copying a prebuilt disk image (it writes gigabytes of
// zeros and gives every machine the same GUIDs).
package install
