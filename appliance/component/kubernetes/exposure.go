package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/kubernetes/loadbalancer"
	"roost/appliance/spec"
)

// exposure has the settings on how clients outside the cluster reach its services.
type exposure struct {
	nodePorts      string // kubernetes.nodePortAddresses, or its default
	strictIngress  bool   // kubernetes.strictIngress, or its default
	ingressAddress string // the ingress controller's address from the pool, if it has one
}

// ingressAddressOf returns the ingress controller's address from the pool, or "".
func (a *Agent) ingressAddressOf(k *spec.Kubernetes) string {
	if a.hasIngress(k) && !a.hasPart(ingressPart) {
		return k.Pool()[0].String()
	}
	return ""
}

// withNodePorts adds nodePortAddresses to kube-proxy's configuration. A list with the site's address would not do:
// kube-proxy compares it with the host's addresses only once an hour, and so would miss a failover.
func (e exposure) withNodePorts(settings kube.Object) kube.Object {
	switch e.nodePorts {
	case spec.AllAddresses:
		settings["nodePortAddresses"] = []string{"0.0.0.0/0"}
	case spec.PrimaryAddress:
		settings["nodePortAddresses"] = []string{"primary"}
	}
	return settings
}

// checkServices reports LoadBalancer services that cannot be reached, from the conditions that the coordinator sets.
func checkServices(ctx context.Context, r *reconciler, f *component.Faults) error {
	const kind = "kubernetes-service-unreachable"
	if r.spec.Pool() != nil && r.activeNode() == "" {
		f.Add(kind, name, nil, "the active controller holds the pool of the load balancers, but does not run "+
			"Kubernetes").Next = "roost site status"
		return nil
	}
	return r.withClient(certRoost, func(client *kube.Client) error {
		problems, err := loadbalancer.Unreachable(ctx, client)
		if !r.spec.Disables(spec.AddonLoadBalancer) {
			reportObjects(f, kind, "service", problems)
		}
		return err
	})
}

// reportObjects adds one condition for the problems of objects, which are keyed by namespace/name.
func reportObjects(f *component.Faults, kind, resource string, problems map[string]string) {
	keys := slices.Sorted(maps.Keys(problems))
	if len(keys) == 0 {
		return
	}
	namespace, first, _ := strings.Cut(keys[0], "/")
	text := fmt.Sprintf("%s %s in %s", resource, first, namespace)
	if len(keys) > 1 {
		text += fmt.Sprintf(", and %d more", len(keys)-1)
	}
	f.Add(kind, name, component.Names{"NAMESPACE": namespace, "NAME": first, "SERVICE": first},
		text+": "+problems[keys[0]])
}

// balanceServices updates the addresses of services. Like [reconciler.signRequests], it acts in the step's check.
func (r *reconciler) balanceServices(ctx context.Context) error {
	return r.withClient(certRoost, func(client *kube.Client) error {
		controller := loadbalancer.Controller{
			API: client, SiteAddress: r.siteAddress(), Pool: r.spec.Pool(), IngressAddress: r.ingressAddress,
			ActiveNode: r.activeNode(), HostPorts: r.balancerPorts(), Now: r.Now, Log: r.Log,
		}
		return controller.Sync(ctx)
	})
}
