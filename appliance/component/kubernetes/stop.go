package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// criticalGrace returns the part of the shutdown grace period for critical pods, which terminate last because others
// may need them. Each pod gets its terminationGracePeriodSeconds, capped by its part. logind waits slightly longer
// than the total (InhibitDelayMaxSec in the image).
func criticalGrace(grace time.Duration) time.Duration {
	return min(30*time.Second, grace/3).Truncate(time.Second)
}

// gracefulShutdown returns the kubelet settings for graceful node shutdown. The kubelet inhibits logind until preStop
// hooks have run, containers have exited or timed out, and volumes are unmounted (Kubernetes documentation, "Node
// shutdowns").
func gracefulShutdown(grace time.Duration) kube.Object {
	return kube.Object{
		"shutdownGracePeriod":             grace.String(),
		"shutdownGracePeriodCriticalPods": criticalGrace(grace).String(),
	}
}

// nodePod is the subset of a pod on this host that drain and shutdown need.
type nodePod struct {
	Metadata struct {
		Name            string     `json:"name"`
		Namespace       string     `json:"namespace"`
		UID             string     `json:"uid"`
		Deleted         string     `json:"deletionTimestamp"` // set while it is terminating
		OwnerReferences []podOwner `json:"ownerReferences"`
	} `json:"metadata"`
	Spec struct {
		Node     string `json:"nodeName"`
		Grace    int64  `json:"terminationGracePeriodSeconds"`
		Priority string `json:"priorityClassName"`
		Volumes  []struct {
			EmptyDir *struct {
				Medium string `json:"medium"`
			} `json:"emptyDir"`
			Claim *struct {
				Name string `json:"claimName"`
			} `json:"persistentVolumeClaim"`
			Image *podImage `json:"image"`
		} `json:"volumes"`
		Tolerations []kube.Toleration `json:"tolerations"`
		podNeeds
	} `json:"spec"`
	Status struct {
		Phase      string                `json:"phase"`
		Conditions []kube.TimedCondition `json:"conditions"`
		Containers []struct {
			State struct{ Waiting struct{ Reason string } }
		} `json:"containerStatuses"`
	} `json:"status"`

	pinned bool // the pod has a local volume; set by pinPods
}

// podOwner is an owner reference of a pod.
type podOwner struct {
	Kind, Name, UID string
	Controller      bool
}

func (g nodePod) String() string { return g.Metadata.Namespace + "/" + g.Metadata.Name }

// Stop reports the effects of a restart of this host on its pods.
func (a *Agent) Stop(ctx context.Context, c *spec.Config) (api.RestartImpact, error) {
	p, err := a.plan(c)
	if err != nil {
		return api.RestartImpact{}, err
	}
	r := &reconciler{Agent: a, plan: p}
	var pods []nodePod
	err = r.withClient(certKubelet, func(client *kube.Client) (err error) {
		pods, err = podsOf(ctx, client, a.Node)
		if err != nil {
			return err
		}
		return pinPods(ctx, client, pods, a.usedLocalVolumes())
	})
	if err != nil {
		return api.RestartImpact{}, errors.Join(errors.New("cannot list the pods of this host"), err)
	}
	movable := false
	if slices.ContainsFunc(pods, nodePod.moves) {
		err = r.withClient(certProxy, func(client *kube.Client) (err error) { // the kubelet may read only its own node
			movable, err = hasOtherNode(ctx, client, a.Node, p.alone)
			return err
		})
	}
	grace := p.spec.Kubelet.Grace()
	impact := stops(pods, p.alone, movable, grace-criticalGrace(grace))
	impact.Blockers = a.strandedBlockers()
	return impact, err
}

// stops returns the effects of a restart on pods. onlyControlPlane is whether the cluster has no other control plane;
// movable whether another node accepts pods; maxGrace is the longest grace period that a pod gets.
func stops(pods []nodePod, onlyControlPlane, movable bool, maxGrace time.Duration) (out api.RestartImpact) {
	if onlyControlPlane {
		out.Stops = append(out.Stops, "the Kubernetes API")
	}
	var unmanaged, scratch, cutShort, pinned []string
	running := 0
	workloads := 0
	moving := 0
	for _, p := range pods {
		if p.finished() {
			continue
		}
		running++
		if !p.skipsDrain() {
			workloads++
		}
		if len(p.Metadata.OwnerReferences) == 0 {
			unmanaged = append(unmanaged, p.String())
		}
		for _, v := range p.Spec.Volumes {
			if v.EmptyDir != nil && v.EmptyDir.Medium == "" && !slices.Contains(scratch, p.Metadata.Namespace) {
				scratch = append(scratch, p.Metadata.Namespace)
			}
		}
		if p.pinned {
			pinned = append(pinned, p.String())
		}
		if movable && p.moves() {
			moving++
		} else if time.Duration(p.Spec.Grace)*time.Second > maxGrace {
			cutShort = append(cutShort, p.String())
		}
	}
	if running == 0 {
		return out
	}
	if workloads > 0 {
		out.Workloads = append(out.Workloads, fmt.Sprintf("%d pods", workloads))
	}
	const gracefully = ", after their preStop hooks, SIGTERM and grace periods"
	if moving == 0 {
		out.Stops = append(out.Stops, "all pods on this host"+gracefully)
	} else {
		out.Moves = append(out.Moves, "pods of Deployments and StatefulSets that another node can run")
		out.Stops = append(out.Stops, "pods that cannot move"+gracefully)
	}
	if len(pinned) > 0 {
		// frozen: release 0.4 matches the words before the comma
		out.Pinned = []string{"pods with local volumes, which keep their data: " + names(pinned)}
		out.Stops = append(out.Stops, out.Pinned...)
	}
	out.Stays = append(out.Stays, "persistent volumes of pods")
	if len(cutShort) > 0 {
		out.Lost = append(
			out.Lost,
			fmt.Sprintf("work of pods whose grace period is longer than the %s that they get: %s",
				maxGrace, names(cutShort)),
		)
	}
	if len(unmanaged) > 0 {
		out.Lost = append(
			out.Lost,
			"pods without a controller such as a Deployment, which are not started again: "+names(unmanaged),
		)
	}
	if len(scratch) > 0 {
		out.Lost = append(out.Lost, "data in emptyDir volumes of pods in the namespaces "+names(scratch))
	}
	return out
}

// names returns a sorted, truncated list of names.
func names(list []string) string {
	const limit = 10
	slices.Sort(list)
	if len(list) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(list[:limit], ", "), len(list)-limit)
	}
	return strings.Join(list, ", ")
}
