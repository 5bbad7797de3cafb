// Package release encodes, signs and verifies releases. It does no I/O.
//
// A release is an OCI image manifest whose config is the release document and whose layers are the four parts. This
// package builds and parses that manifest, signs its digest, and verifies a release against a [Policy]. Signatures use
// cosign's format: a "simple signing" payload with the manifest digest and the release's fixed logical name, signed
// with ECDSA P-256 over SHA-256 and stored under the tag sha256-<hex>.sig. `cosign verify --key` and the
// sigstoreSigned policy of containers/image therefore accept the same releases as this package, from any registry and
// offline.
//
// Promises: [Verify] succeeds only if one of the policy's keys signed exactly this manifest under exactly this name,
// and digests in that manifest cover all other bytes. Parsing is bounded and strict, so two readers cannot interpret a
// document differently. Errors distinguish the cases that an operator handles differently: unsigned, signed by an
// untrusted key, modified, not the requested release, or too old.
//
// Rejected: OpenPGP (poor HSM support, no registry convention); keyless Sigstore (needs services that an isolated site
// cannot reach); TUF (it selects which release should run, which is a layer above integrity); and linking sigstore's
// libraries into a daemon for twenty lines of ECDSA.
package release
