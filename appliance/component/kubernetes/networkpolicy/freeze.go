package networkpolicy

import (
	"slices"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/linux/guarded"
)

// mustFreeze reports whether a fence would replace a pod that must not run twice. Kubernetes expects a node with the
// taint out-of-service to be off, but one that is fenced by its lease may only be cut off.
func mustFreeze(p *kube.Pod) bool {
	kind, _ := p.Workload()
	single := kind == "StatefulSet" || kind != "DaemonSet" && hasClaim(p)
	i := slices.IndexFunc(p.Spec.Tolerations, kube.Toleration.MatchesFence) // Kubernetes uses the first
	stays := i >= 0 && p.Spec.Tolerations[i].TolerationSeconds == nil && p.Metadata.Deleted.IsZero()
	return single && !stays
}

func hasClaim(p *kube.Pod) bool {
	for _, v := range p.Spec.Volumes {
		if v.Claim != nil {
			return true
		}
	}
	return false
}

// exemptPods names the pods of a node that keep running when it loses its lease.
func (e *Enforcer) exemptPods(pods map[string]kube.Pod, node string) {
	var uids []string
	for _, p := range pods {
		if p.Spec.NodeName == node && !mustFreeze(&p) {
			uids = append(uids, p.Metadata.UID)
		}
	}
	slices.Sort(uids)
	if err := (guarded.Registry{Root: e.Root}).Exempt(uids); err != nil {
		e.Log.Warn("new pods will be frozen if this host loses the site", "error", err)
	}
}
