// Package archive downloads from Debian mirrors into a content-addressed cache.
//
// It is the builder's only access to package archives, and its cache is the only place where the builder keeps files
// between runs. A [Source] takes a [Snapshot] of suites (signed release files, their indexes, and the packages in
// them) and fetches packages. A [Cache] stores everything by digest, so that a second build needs no network.
//
// Promises:
//   - Nothing enters the cache under a wrong digest, and a partial file never has a final name.
//   - Data is trusted only through a signature by the given keyring, a digest that such a signature covers, or a
//     digest in the caller's lock. Mirrors, proxies and the transport are not trusted.
//   - A stalled, broken or truncated transfer is resumed. A transfer fails only after repeated attempts without
//     progress, and the error includes each mirror's response.
//   - Several processes may share a cache. If two need the same file, it is downloaded once.
//
// No mirror is hard-coded: it comes from the command line, the environment or the host's apt configuration. Recipes
// define third-party archives, each with its own keys.
//
// Rejected: apt's own methods and cache (they need a Debian host and root); one directory per mirror (a digest
// identifies the same file everywhere); a database of last uses (modification times suffice and survive any crash).
package archive
