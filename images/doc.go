// Package images defines a release and the types that all of Roost shares to describe one.
//
// A release is one version of one recipe for one architecture: a unified kernel image (UKI), a read-only root image
// with its dm-verity data, and their metadata. It is stored as an OCI artifact whose config is the [Release] document,
// so any OCI registry or layout directory can hold it. The digest of its manifest identifies it.
//
// This package contains types, parsing and validation, and does no I/O. Each subpackage implements one format or one
// guarantee.
package images
