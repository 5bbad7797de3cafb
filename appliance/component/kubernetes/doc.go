// Package kubernetes runs Kubernetes on the hosts of a site ([Host]), issues its certificates ([Authority]) and
// enforces network policies ([Enforcer]).
//
// A controller runs the API server, the controller manager and the scheduler as systemd services. Every host with
// Kubernetes runs containerd, the kubelet and kube-proxy. All are the stock programs. At each boot [Host] writes their
// units and settings to /run from the host's configuration, so nothing of an older release or configuration remains in
// effect. Units that need no privileges have none: they run as a dynamic user, and systemd passes them only the keys
// that they need.
//
// Private keys are made where they are used. Hosts send certificate requests, which the site signs as the cluster's
// authority. The keys of the authorities exist in the site's store only, not in files, not even on a controller. The
// controller manager therefore cannot sign certificate requests: hosts renew their certificates through Roost, and a
// controller forwards approved requests of users (kubernetes.io/kube-apiserver-client) to the site.
//
// Pods of a node are routed, not bridged (plugin ptp), so every packet between pods passes the forward hook, where
// policies are enforced by one nftables table. A pure function of pods, namespaces and policies generates that table,
// which is replaced in one transaction. A pod without rules has no network. Its address is read from the files of the
// network plugins before its first container starts, so a pod waits for no more than the transaction.
//
// Pods of different nodes reach each other by plain routes, one for each node's range, without encapsulation. That
// needs the nodes in one layer-2 network, or routers that know the ranges.
//
// The API server logs changes, and who requested them, to the journal of its unit. In the configuration,
// kubernetes.audit selects what is logged, kubernetes.oidc accepts tokens besides certificates, and kubernetes.kubelet
// sets limits for pods.
//
// New clusters enforce the Pod Security level baseline (podsecurity.go). Operators then edit only namespaces that offer
// no way to a host (operators.go).
//
// Alarms ([Host.Checks]) come from what is there anyway: the enforcer watches all pods, and a kubelet measures volumes.
// Pods of one Deployment have one alarm, whose text says how many fail and why. Each host tells what the cluster thinks
// of its own node; the rest is found on the controller.
//
// On controllers this daemon serves the metrics API ([Meter]) with the figures of the kubelets.
//
// If the release has HAProxy (parts/kubernetes-ingress.yaml), controllers route requests at their ports 80 and 443 by
// Ingress objects of the default class, roost. A pure function generates HAProxy's configuration from them.
//
// If the configuration reserves processors for the platform, the kubelet runs on those, and gives pods that request
// whole processors exclusive use of others (static policy). The kubelet's state has the assignment. It is deleted when
// the reservation changes, because the kubelet would not start with it.
//
// At a restart or an orderly shutdown, the kubelet terminates pods first, critical ones last: with preStop hooks,
// SIGTERM and their grace periods, up to two and a half minutes. As usual in Kubernetes, terminated pods are replaced
// by their controllers, and pods without a controller stay "Terminated". After a power cut the same pods start again.
//
// The cluster's data is in the site's store, in one prefix that a gateway serves (package store). It outlives a
// rollback of the release, so a control plane starts only if the previous one was at most one minor version away.
//
// Rejected: metrics-server (79 MB of each image and 66 MB of memory, for figures that the kubelets have); keeping all
// other pods off the platform's processors too (strict-cpu-reservation: they would have no processor left once all
// others are assigned); kubeadm (made for people, with tokens; Roost has its own enrolment); static pods (images would
// have to be imported before anything can start, and units are easier to inspect); kubectl to apply manifests (a
// process and 100 MB for one HTTP request); bridge with br_netfilter (policies would depend on a module and two
// settings); existing policy controllers (none is published as a Go module that can be built here, and those with
// queues to user space stop traffic when they stop); existing ingress controllers (Traefik needs forks of modules,
// those for HAProxy are not published as Go modules, others need Envoy, which Debian does not have, and ingress-nginx
// is retired).
package kubernetes

import (
	"fmt"
	"net/netip"
	"net/url"

	"roost/appliance/api"
)

// name is the name of the component.
const name = "kubernetes"

const (
	apiPort   = 6443
	StorePort = 2379 // on the loopback interface, where the control plane reaches the site's store
	// StorePrefix is the part of the site's store that is Kubernetes' own.
	StorePrefix = "/kubernetes/"
)

// Server returns the URL of the site's API server, which runs on the first controller.
func Server(site *api.Site) (string, error) {
	if len(site.Controllers) == 0 {
		return "", fmt.Errorf("cannot reach Kubernetes: the site has no controller")
	}
	return serverAt(site.Controllers[0])
}

// serverAt returns the URL of the API server on the controller at url.
func serverAt(controller string) (string, error) {
	u, err := url.Parse(controller)
	if err != nil || u.Hostname() == "" {
		return "", fmt.Errorf("cannot reach Kubernetes: the URL of controller %q has no address", controller)
	}
	if address, err := netip.ParseAddr(u.Hostname()); err == nil && address.Is6() {
		return fmt.Sprintf("https://[%s]:%d", address, apiPort), nil
	}
	return fmt.Sprintf("https://%s:%d", u.Hostname(), apiPort), nil
}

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
