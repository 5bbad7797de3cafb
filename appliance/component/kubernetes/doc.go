// Package kubernetes runs Kubernetes on the hosts of a site ([Host]), issues its certificates ([Authority]) and
// enforces network policies ([Enforcer]).
//
// The servers of the placement run the API server, the controller manager and the scheduler as systemd services
// (roles.go). One of them, the coordinator, also runs the cluster-wide tasks, such as add-ons and load balancers. Every
// host with Kubernetes runs containerd, the kubelet and kube-proxy, which reach a healthy API server through a local
// proxy ([RunProxy]). All but that proxy are the upstream programs. At each boot [Host] renders their units and
// configuration to /run, so nothing from an older release or configuration remains in effect.
// Units that need no privileges have none: they run as a dynamic user, and systemd passes them only the keys that they
// need.
//
// Private keys are generated where they are used. Hosts send certificate requests, which the site signs as the
// cluster's CA. The CA keys exist only in the site's store, not in files, not even on a controller. The controller
// manager therefore cannot sign certificate requests: hosts renew their certificates through Roost, and a controller
// forwards approved user requests (kubernetes.io/kube-apiserver-client) to the site.
//
// The pods of a node are routed, not bridged (CNI plugin ptp), so every packet between pods passes the forward hook,
// where one nftables table enforces network policies. A pure function of pods, namespaces and policies generates that
// table, which is replaced in one transaction. A pod has no network until its rules exist. Its address is read from
// the CNI result cache before its first container starts, so it waits only for the transaction.
//
// Pods on different nodes communicate over plain routes, one for each node's pod CIDR, without encapsulation. The
// nodes must therefore be in one layer-2 network, or routers must have routes for the pod CIDRs.
//
// The API server writes its audit log to the journal. In the configuration, kubernetes.audit sets the audit policy,
// kubernetes.oidc enables tokens in addition to certificates, and kubernetes.kubelet sets limits for pods.
//
// New clusters enforce the Pod Security level baseline (podsecurity.go). Operators can then edit only namespaces that
// allow no escalation to a host (operators.go).
//
// Workloads must not stop the platform. The kubelet reserves memory and PIDs for it (protection.go), admission policies
// protect its ports and exempt it from webhooks (admission.go), and no write to the API delays a node (writes.go).
//
// Alarms ([Host.Checks]) use existing data: the enforcer watches all pods, and the kubelet measures volumes. The pods
// of one Deployment share one alarm, which reports how many fail and why. Each host reports the conditions of its own
// Node. Every server reports all other faults, and the site merges them, so an alarm outlives any one of its sources.
//
// This daemon provisions local volumes itself (localpool.go). The upstream provisioner would need 70 MB of the image,
// and on every node a process with the right to create any PersistentVolume.
//
// On a server, this daemon serves the metrics API ([MetricsServer]) from the kubelets' statistics.
//
// If the release has HAProxy (parts/kubernetes-ingress.yaml), each server serves Ingress objects of the default
// class, roost, on ports 80 and 443. A pure function generates HAProxy's configuration from them.
//
// With kubernetes.loadBalancerPool, the coordinator gives each LoadBalancer service an address (pool.go). The active
// controller holds all of them, like the site's address, and its kube-proxy translates them.
//
// If the configuration reserves CPUs for the platform, the kubelet runs on those, and gives pods that request integer
// CPUs exclusive use of others (static CPU manager policy). The CPU manager's state file is deleted when the
// reservation changes, because the kubelet would not start with it.
//
// At a restart or an orderly shutdown, the kubelet terminates pods first, critical ones last: with preStop hooks,
// SIGTERM and their grace periods, up to two and a half minutes. As usual in Kubernetes, terminated pods are replaced
// by their controllers, and pods without a controller stay "Terminated". After a power cut the same pods start again.
//
// The cluster's data is in the site's store, under one prefix that a gateway serves (package store). It survives a
// rollback of the release, so a control plane starts only if the previous one was at most one minor version away.
//
// Rejected: metrics-server (79 MB of each image and 66 MB of memory, for statistics that the kubelets already have);
// keeping all other pods off the platform's CPUs too (strict-cpu-reservation: they would have no CPU left once all
// others are assigned); kubeadm (interactive and token-based; Roost has its own enrollment); static pods (images would
// have to be imported before anything can start, and units are easier to inspect); kubectl to apply manifests (a
// process and 100 MB for one HTTP request); bridge with br_netfilter (policies would depend on a module and two
// settings); existing policy controllers (none is published as a Go module that can be built here, and those that
// queue packets to user space stop traffic when they stop); existing ingress controllers (Traefik needs forks of
// modules, those for HAProxy are not published as Go modules, others need Envoy, which Debian does not have, and
// ingress-nginx is retired).
package kubernetes

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
)

// name is the name of the component.
const name = "kubernetes"

const (
	apiPort   = 6443
	proxyPort = 6444 // loopback port of the proxy to the API servers
	StorePort = 2379 // loopback port of the site's store for the API server
	// StorePrefix is the key prefix of Kubernetes in the site's store.
	StorePrefix = "/kubernetes/"
)

// serverURL returns the URL of the API at an address or a DNS name.
func serverURL(host string) string { return "https://" + net.JoinHostPort(host, strconv.Itoa(apiPort)) }

func loopbackURL(port int) string { return "https://127.0.0.1:" + strconv.Itoa(port) }

// nth returns the n-th address of a network.
func nth(network string, n int) (netip.Addr, error) {
	prefix, err := netip.ParsePrefix(network)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("cannot use network %q: %w", network, err)
	}
	address := prefix.Masked().Addr()
	for range n {
		address = address.Next()
	}
	return address, nil
}
