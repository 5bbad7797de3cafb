package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// Workloads returns the pods of all nodes, except finished ones. It uses the network policy enforcer's pod cache, which
// is current only while the API server responds.
func (h *Host) Workloads(ctx context.Context, c *spec.Config) ([]api.Workload, error) {
	pods, synced := h.Enforcer.cachedPods()
	if !h.Wanted(c) || !synced {
		return nil, errors.New("the pods of the cluster have not been read yet")
	}
	if err := h.asNode(c, func(r *apiClient) error { return r.ready(ctx) }); err != nil {
		return nil, fmt.Errorf("the API server is not ready: %w", err)
	}
	return workloadsOf(pods), nil
}

func workloadsOf(pods map[string]pod) (list []api.Workload) {
	for _, key := range slices.Sorted(maps.Keys(pods)) {
		p := pods[key]
		if p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" {
			continue
		}
		prefix := api.PodEntity + p.Metadata.Namespace + "/"
		w := api.Workload{
			Kind: api.WorkloadPod, Name: p.Metadata.Name, Entity: prefix + p.Metadata.Name,
			Project: p.Metadata.Namespace, Host: p.Spec.NodeName, State: p.state(),
		}
		if _, owner := p.workload(); owner != w.Name {
			w.Owner = api.Sanitize(prefix+owner, maxOwner)
		}
		list = append(list, w)
	}
	return list
}

// maxOwner is the length at which the store truncates an alarm's entity. Kubernetes does not limit an owner's name.
const maxOwner = 250

// state returns a short form of the STATUS column of kubectl get pods.
func (p *pod) state() string {
	if !p.Metadata.Deleted.IsZero() {
		return "Terminating"
	}
	for _, c := range slices.Concat(p.Status.InitContainers, p.Status.Containers) {
		if c.State.Waiting != nil && c.State.Waiting.Reason != "" {
			return c.State.Waiting.Reason
		}
	}
	return p.Status.Phase
}
