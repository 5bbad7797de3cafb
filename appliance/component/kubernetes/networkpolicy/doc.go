// Package networkpolicy enforces the cluster's network policies on one node ([Enforcer]). From the same watches it
// maintains the routes to the pods of other nodes, and names the pods that keep running without the host's lease.
//
// The pods of a node are routed, not bridged (CNI plugin ptp), so every packet between pods passes the forward hook,
// where one nftables table enforces network policies. A pure function of pods, namespaces and policies generates that
// table, which is replaced in one transaction. A pod has no network until its rules exist. Its address is read from
// the CNI result cache before its first container starts, so it waits only for the transaction.
//
// Pods on different nodes communicate over plain routes, one for each node's pod CIDR, without encapsulation. The
// nodes must therefore be in one layer-2 network, or routers must have routes for the pod CIDRs.
//
// Rejected: bridge with br_netfilter (policies would depend on a module and two settings); existing policy controllers
// (none is published as a Go module that can be built here, and those that queue packets to user space stop traffic
// when they stop).
package networkpolicy
