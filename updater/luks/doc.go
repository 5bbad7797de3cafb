// Package luks encrypts the state partition with LUKS2, and seals its key to a TPM 2.0. cryptsetup and
// systemd-cryptenroll do all the cryptography; this package orders their steps.
//
// A key slot is bound to a signed policy for PCR 11 and to the values of PCR 7, 12 and 14; see [Binding]. PCR 11 alone
// is no protection, because any system can extend it with the public digests of a UKI. PCR 0, 2 and 4 are not used, so
// the code of the firmware and the loader may change.
//
// Promises: a key is used only with a header that encrypts all data; no key is in the arguments of a program or in a
// file; a conversion survives a power cut at any time.
//
// Rejected: systemd-pcrlock (experimental in systemd 257, and it replays the firmware's event log); a conversion by
// reinstallation (the Ceph monitor and the local volumes of a single host would be lost); files on the EFI system
// partition for the recovery record (FAT has no atomic update, and the header has).
package luks
