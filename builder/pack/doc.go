// Package pack turns a finished tree into the artifacts of a release: root image with dm-verity data, initrd, signed
// UKI, signed boot loader, transport copies, release document, SBOM and provenance.
//
// It is the last stage of a build before publishing. It reads neither recipe files nor packages; its input is plain
// values.
//
// Promises: equal input gives equal bytes, on any machine and with any number of CPUs. Every step is cached under the
// digest of its inputs, so a build without changes reads only a few small records, and repeating a step replaces only
// its own output. Private keys are used only through crypto.Signer. An image that does not fit its slot is rejected
// here, not on a host.
//
// Rejected: one cache key for all steps (a new certificate would rewrite the root image); distinguishing unsigned and
// signed files only by name; a single zstd frame for a transport copy (it uses one CPU, while frames of 8 MiB cost 2 %
// in size and use all of them).
package pack
