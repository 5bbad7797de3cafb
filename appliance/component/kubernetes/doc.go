// Package kubernetes runs Kubernetes on the hosts of a site ([Agent]), and issues its certificates ([Authority]).
//
// The daemon itself runs five controllers, each a package on the client in package kube: networkpolicy on every node,
// metrics and ingress on the servers, loadbalancer on the coordinator, and localvolume on every node and the
// coordinator. This package gives them their settings and certificates, and renders their units.
//
// The servers of the placement run the API server, the controller manager and the scheduler as systemd services
// (roles.go). One of them, the coordinator, also runs the cluster-wide tasks, such as add-ons and load balancers. Every
// host with Kubernetes runs containerd, the kubelet and kube-proxy, which reach a healthy API server through a local
// proxy ([RunProxy]). All but that proxy are the upstream programs. At each boot [Agent] renders their units and
// configuration to /run, so nothing from an older release or configuration remains in effect.
// Units that need no privileges have none: they run as a dynamic user, and systemd passes them only the keys that they
// need.
//
// Private keys are generated where they are used. Hosts send certificate requests, which the site signs as the
// cluster's CA. The CA keys exist only in the site's store, not in files, not even on a controller. The controller
// manager therefore cannot sign certificate requests: hosts renew their certificates through Roost, and a controller
// forwards approved user requests (kubernetes.io/kube-apiserver-client) to the site.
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
// Alarms ([Agent.Checks]) use existing data: the enforcer watches all pods, and the kubelet measures volumes. The pods
// of one Deployment share one alarm, which reports how many fail and why. Each host reports the conditions of its own
// Node. Every server reports all other faults, and the site merges them, so an alarm outlives any one of its sources.
//
// If the configuration reserves CPUs for the platform, the kubelet runs on those, and gives pods that request integer
// CPUs exclusive use of others (static CPU manager policy). The CPU manager's state file is deleted when the
// reservation changes, because the kubelet would not start with it. On a host that isolates CPUs, exclusive CPUs are
// entire cores (full-pcpus-only). The scheduler does not know that rule, so pods that the kubelet rejects raise an
// alarm.
//
// At a restart or an orderly shutdown, the kubelet terminates pods first, critical ones last: with preStop hooks,
// SIGTERM and their grace periods, up to two and a half minutes. As usual in Kubernetes, terminated pods are replaced
// by their controllers, and pods without a controller stay "Terminated". After a power cut the same pods start again.
//
// The cluster's data is in the site's store, under one prefix that a gateway serves (package store). It survives a
// rollback of the release, so a control plane starts only if the previous one was at most one minor version away.
//
// Rejected: keeping all other pods off the platform's CPUs too (strict-cpu-reservation: they would have no CPU left
// once all others are assigned); kubeadm (interactive and token-based; Roost has its own enrollment); static pods
// (images would have to be imported before anything can start, and units are easier to inspect); kubectl to apply
// manifests (a process and 100 MB for one HTTP request).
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
