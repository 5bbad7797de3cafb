// Package deployment has what OpenStack's two parts on a host, the control plane and the hypervisor, have in common.
//
// The agent of each embeds a [Part]: the host, the key directory and the cached session. Each pass derives a [Plan]
// from the configuration and the placement. A [Layout] renders that to units ([Service]) and files, without I/O. A
// [Reconciler] makes the steps that both parts need: it fetches secrets and certificates, starts units, and probes the
// APIs and Ceph.
//
// Code belongs here only if both parts use it. They never import each other.
package deployment
