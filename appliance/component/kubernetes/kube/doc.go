// Package kube is a minimal client of the Kubernetes API, with the parts of objects that several packages read.
//
// [Client] sends requests, and [Informer] keeps a cache current. An error response is a [StatusError] with its HTTP
// status, so no caller reads the text of an error. The client never retries: [IsUnavailable] reports whether a retry
// may succeed after a failover.
//
// Rejected: client-go, which would add 30 MB to every roostd.
package kube
