package kubernetes

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"roost/appliance/component/kubernetes/networkpolicy"
	"roost/appliance/spec"
)

// hasPolicies returns nil if network policies are enforced.
func (r *reconciler) hasPolicies(ctx context.Context) error {
	return r.Enforcer.Check(ctx, r.policyKey())
}

func (r *reconciler) policyKey() string {
	sum := sha256.Sum256(slices.Concat(r.read(certPolicy+".crt"), r.read(certProxy+".crt")))
	return fmt.Sprintf("%s %s %x %v", r.node, r.spec.Pods, sum, r.spec.Disables(spec.AddonNetworkPolicy))
}

func (r *reconciler) enforcePolicies(context.Context) error {
	client, err := r.api(certPolicy)
	if err != nil {
		return err
	}
	// kube-proxy may watch nodes in every cluster. A new permission would arrive only with the controller's update,
	// which comes last.
	nodes, err := r.api(certProxy)
	if err != nil {
		return err
	}
	r.Enforcer.SetTarget(&networkpolicy.Target{API: client, Nodes: nodes, Node: r.node, Network: r.spec.Pods,
		Key:  r.policyKey(),
		Open: r.spec.Disables(spec.AddonNetworkPolicy)})
	return nil
}
