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
func (b *reconciler) hasPolicies(ctx context.Context) error {
	return b.Enforcer.Check(ctx, b.policyKey())
}

func (b *reconciler) policyKey() string {
	sum := sha256.Sum256(slices.Concat(b.read(certPolicy+".crt"), b.read(certProxy+".crt")))
	return fmt.Sprintf("%s %s %x %v", b.node, b.spec.Pods, sum, b.spec.Disables(spec.AddonNetworkPolicy))
}

func (b *reconciler) enforcePolicies(context.Context) error {
	r, err := b.api(certPolicy)
	if err != nil {
		return err
	}
	// kube-proxy may watch nodes in every cluster. A new permission would arrive only with the controller's update,
	// which comes last.
	nodes, err := b.api(certProxy)
	if err != nil {
		return err
	}
	b.Enforcer.SetTarget(&networkpolicy.Target{API: r, Nodes: nodes, Node: b.node, Network: b.spec.Pods,
		Key:  b.policyKey(),
		Open: b.spec.Disables(spec.AddonNetworkPolicy)})
	return nil
}
