package kubernetes

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/kubernetes/ingress"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
	"roost/images"
)

// HAProxy runs on each server whose release has the component kubernetes-ingress, on ports 80 and 443 of the host.
// With kubernetes-ingress-pool instead, it serves those ports at the first address of the load balancers' pool.
// Only controllers may read the certificates of all namespaces.

const (
	ingressPart = "kubernetes-ingress" // component of the release
	poolPart    = api.PoolIngress
	ingressDir  = runDir + "/ingress"
	ingressConf = ingressDir + "/" + ingress.ConfigFile
)

func (a *Agent) hasHAProxy() bool { return a.hasPart(ingressPart) || a.hasPart(poolPart) }

func (a *Agent) hasPart(name string) bool {
	return slices.ContainsFunc(a.Image, func(part images.Component) bool { return part.Name == name })
}

// hasIngress reports whether the servers run HAProxy. k may be nil.
func (a *Agent) hasIngress(k *spec.Kubernetes) bool {
	return !k.Disables(spec.AddonIngress) && (a.hasPart(ingressPart) || a.hasPart(poolPart) && k.Pool() != nil)
}

// haproxy returns HAProxy's unit. The master process reads the configuration and keys at every reload; the workers
// that serve clients are unprivileged.
func (p plan) haproxy() component.Unit {
	confined := slices.DeleteFunc(confinement(), func(line string) bool {
		return strings.HasPrefix(line, "DynamicUser=") || strings.HasPrefix(line, "CapabilityBoundingSet=")
	})
	const program = "/usr/sbin/haproxy -Ws -f /" + ingressConf
	return component.Unit{
		Name: ingress.Unit, Description: "Ingress of Kubernetes",
		// At a shutdown the site's address moves to another controller first.
		Head:    []string{"After=network.target", "Before=roost-control.service", "StartLimitIntervalSec=0"},
		Program: strings.Fields(program),
		Lines: append(append([]string{
			"Type=notify", "KillMode=mixed", "SuccessExitStatus=143",
			"ExecReload=" + program + " -c -q", "ExecReload=/bin/kill -USR2 $MAINPID",
			"CapabilityBoundingSet=CAP_NET_BIND_SERVICE CAP_SETUID CAP_SETGID CAP_KILL",
		}, restartLines()...), confined...),
	}
}

// syncIngresses renders HAProxy's files from Ingress objects. Like [reconciler.signRequests], it acts in the step's
// check.
func (r *reconciler) syncIngresses(ctx context.Context) error {
	return r.withClient(certRoost, func(client *kube.Client) error {
		controller := ingress.Controller{
			API: client, Root: r.Root, Machine: r.Machine, Coordinates: r.coordinates, Now: r.Now, Log: r.Log,
			Frontend: ingress.Frontend{Dir: ingressDir, Address: r.ingressAddress, Strict: r.strictIngress},
			Address:  cmp.Or(r.ingressAddress, r.siteAddress(), r.address),
		}
		return controller.Sync(ctx)
	})
}
