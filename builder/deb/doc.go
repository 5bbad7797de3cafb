// Package deb parses Debian's formats: versions, control paragraphs, package relations, Packages indexes, signed
// release files and .deb archives.
//
// It is pure: readers and bytes in, values out. It opens no files or connections and keeps no state, so the resolver,
// the archive and the assembly interpret Debian's data the same way, and every parser can be fuzzed.
//
// Promises:
//   - [Version.Compare] orders exactly as dpkg does (Debian policy 5.6.12).
//   - A release file is trusted only after [Keyring.OpenInRelease] has verified it.
//   - Every parser of untrusted input uses bounded memory, and paths from an archive never escape its root.
//
// Rejected: pault.ag/go/debian (reflection over every field makes a Packages file of 69 000 paragraphs take several
// seconds, and it does not verify release files) and running dpkg-deb or gpgv (the build host need not be Debian).
package deb
