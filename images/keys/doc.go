// Package keys manages the private keys of an image builder: the Secure Boot keys and the release signing key.
//
// A key set is a directory created by [Init]. It holds three Secure Boot keys (PK, KEK and db; RSA-2048, which all
// UEFI firmware supports), a PCR policy key (RSA-2048) and a release key (ECDSA P-256). No other package handles key
// material: callers receive a [crypto.Signer], which is backed by a file or by a signing command. A [Rotation] replaces
// keys in phases; each step takes effect with one atomic write, and the replaced keys are kept.
//
// Promises: a set is never overwritten; private keys are readable only by their owner, and a set that others can read
// is rejected; only public data is exported. Enrollment artifacts (EFI signature lists and authenticated variable
// updates) are derived from the set on demand, so they cannot become stale.
//
// Rejected: one key for everything (firmware needs RSA, cosign needs ECDSA, and a leaked release key must not be able
// to boot machines); encrypted key files (a builder cannot prompt for a passphrase; use a token instead);
// linking PKCS #11 or the SDK of a KMS (cgo, and one dependency for each vendor).
package keys
