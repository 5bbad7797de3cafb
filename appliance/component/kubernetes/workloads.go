package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// Workloads returns the pods of all nodes, except finished ones. It uses the network policy enforcer's pod cache, which
// is current only while the API server responds.
func (a *Agent) Workloads(ctx context.Context, c *spec.Config) ([]api.Workload, error) {
	pods, synced := a.Enforcer.Pods()
	if !a.Wanted(c) || !synced {
		return nil, errors.New("the pods of the cluster have not been read yet")
	}
	if err := a.asNode(c, func(client *kube.Client) error { return client.Ready(ctx) }); err != nil {
		return nil, fmt.Errorf("the API server is not ready: %w", err)
	}
	return workloadsOf(pods, time.Now()), nil
}

func workloadsOf(pods map[string]kube.Pod, now time.Time) (list []api.Workload) {
	for _, key := range slices.Sorted(maps.Keys(pods)) {
		p := pods[key]
		if p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed" {
			continue
		}
		prefix := api.PodEntity + p.Metadata.Namespace + "/"
		status := statusOf(&p)
		w := api.Workload{
			Kind: api.WorkloadPod, Name: p.Metadata.Name, Entity: prefix + p.Metadata.Name,
			Project: p.Metadata.Namespace, Host: p.Spec.NodeName, State: status.state,
			Restarts: status.restarts, Restarted: status.restarted,
		}
		kind, owner := p.Workload()
		if owner != w.Name {
			w.Owner = api.Sanitize(prefix+owner, maxOwner)
		}
		w.Temporary = kind == "Job" || kind == "CronJob"
		w.Unready = api.Sanitize(whyUnready(&p, now), maxUnready)
		list = append(list, w)
	}
	return list
}

// maxOwner is the length at which the store truncates an alarm's entity. Kubernetes does not limit an owner's name.
const maxOwner = 250

// maxUnready limits a reason, so that the list of all pods fits into one request.
const maxUnready = 160

// whyUnready returns why a pod is not ready, or "".
func whyUnready(p *kube.Pod, now time.Time) string {
	if cause, _ := podFailure(p, now); cause != "" {
		return cause
	}
	switch state := statusOf(p).state; {
	case state != "Running":
		return "it is in the state " + state
	case !p.HasCondition("Ready"):
		return "it runs, but is not ready"
	}
	return ""
}
