package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/guarded"
)

const (
	outOfService = "node.kubernetes.io/out-of-service" // key of the taint of a node that is off
	fencedValue  = "fenced"                            // distinguishes Roost's taint from an admin's
	// Epoch and revision of the last placement whose isolation was applied to the node. It changes atomically with the
	// taint, so a former coordinator can neither taint a host that has returned, nor untaint one that is fenced again.
	placementAnnotation = "roost/placement"
)

// taint is a taint of a node, with all of its fields.
type taint struct {
	Key    string `json:"key"`
	Value  string `json:"value,omitempty"`
	Effect string `json:"effect"`
	Added  string `json:"timeAdded,omitempty"`
}

// isOutOfService reports whether the taint declares the node to be off.
func (t taint) isOutOfService() bool { return t.Key == outOfService && t.Effect == "NoExecute" }

// isFence reports whether it is such a taint, and Roost has set it.
func (t taint) isFence() bool { return t.isOutOfService() && t.Value == fencedValue }

// toleration is a toleration of a pod.
type toleration struct {
	Key, Operator, Value, Effect string
	TolerationSeconds            *int64
}

// matchesFence reports whether the toleration matches the taint of a fenced node.
func (t toleration) matchesFence() bool {
	return (t.Key == "" || t.Key == outOfService) && (t.Effect == "" || t.Effect == "NoExecute") &&
		(t.Operator == "Exists" || t.Value == fencedValue)
}

// mustFreeze reports whether a fence would replace a pod that must not run twice. Kubernetes expects a node with the
// taint out-of-service to be off, but one that is fenced by its lease may only be cut off.
func mustFreeze(p *pod) bool {
	kind, _ := p.workload()
	single := kind == "StatefulSet" || kind != "DaemonSet" && hasClaim(p)
	i := slices.IndexFunc(p.Spec.Tolerations, toleration.matchesFence) // Kubernetes uses the first
	stays := i >= 0 && p.Spec.Tolerations[i].TolerationSeconds == nil && p.Metadata.Deleted.IsZero()
	return single && !stays
}

func hasClaim(p *pod) bool {
	for _, v := range p.Spec.Volumes {
		if v.Claim != nil {
			return true
		}
	}
	return false
}

// exemptPods names the pods of a node that keep running when it loses its lease.
func (e *Enforcer) exemptPods(pods map[string]pod, node string) {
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

// isolateFenced takes the nodes of fenced hosts out of service, and returns them to it. A failure delays only that.
func (b *reconciler) isolateFenced(ctx context.Context) error {
	p := b.Placement()
	for _, i := range p.Isolations {
		if i.State != api.Evicting && i.State != api.Untainting {
			continue
		}
		version := fmt.Sprintf("%019d.%019d", b.EpochOf(p), p.Revision) // sorts as text
		err := b.withClient(certRoost, func(r *apiClient) (err error) {
			for range 3 { // the node controller changes the node at about the same time
				if err = b.isolateNode(ctx, r, i, version); err == nil {
					break
				}
			}
			return err
		})
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			b.Log.Warn("cannot change the node of a fenced host", "node", i.Name, "stage", i.State, "error", err)
		case i.State == api.Untainting:
			b.Complete(i)
		}
	}
	return nil
}

// isolateNode does the work of one stage. Kubernetes would delete the pods of a tainted node by itself, but only once
// it finds the node not ready, and then in a cycle of 20 s.
func (b *reconciler) isolateNode(ctx context.Context, r *apiClient, i api.Isolation, version string) error {
	pods, err := podsOf(ctx, r, i.Name) // before the version is checked, so that none is from after the host's return
	if err != nil {
		return err
	}
	n := &node{}
	if err := r.get(ctx, nodePath(i.Name), n); err != nil || !owns(&api.Departure{Host: i.Host}, n) {
		return ignoreNotFound(err)
	}
	if n.Metadata.Annotations[placementAnnotation] > version {
		return errors.New("another controller coordinates Kubernetes, with a newer placement than this host has")
	}
	taints := slices.Clone(n.Spec.Taints)
	if i.State == api.Untainting {
		if slices.ContainsFunc(taints, taint.isFence) {
			if err := deleteFenced(ctx, r, pods); err != nil {
				return err
			}
		}
		return setTaints(ctx, r, n, slices.DeleteFunc(taints, taint.isFence), version)
	}
	now := b.Now().UTC().Format(time.RFC3339)
	if !slices.ContainsFunc(taints, taint.isOutOfService) {
		b.Log.Info("taking the node of a fenced host out of service", "node", i.Name, "pods", len(pods))
		taints = append(taints, taint{outOfService, fencedValue, "NoExecute", now})
	}
	if err := setTaints(ctx, r, n, taints, version); err != nil {
		return err
	}
	return errors.Join(deleteFenced(ctx, r, pods), markNotReady(ctx, r, n, pods, now))
}

// setTaints replaces the taints of a node, unless it has changed since it was read.
func setTaints(ctx context.Context, r *apiClient, n *node, taints []taint, version string) error {
	if slices.Equal(taints, n.Spec.Taints) && n.Metadata.Annotations[placementAnnotation] == version {
		return nil
	}
	return r.mergePatch(ctx, nodePath(n.Metadata.Name), object{
		"metadata": object{"resourceVersion": n.Metadata.Version, "annotations": object{placementAnnotation: version}},
		"spec":     object{"taints": taints},
	})
}

// outlivesFence reports whether a pod stays on a fenced node. Kubernetes terminates one whose toleration expires.
func (g nodePod) outlivesFence() bool {
	return g.Metadata.Deleted == "" && slices.ContainsFunc(g.Spec.Tolerations, toleration.matchesFence)
}

func (g nodePod) path() string {
	return "/api/v1/namespaces/" + url.PathEscape(g.Metadata.Namespace) + "/pods/" + url.PathEscape(g.Metadata.Name)
}

func deleteFenced(ctx context.Context, r *apiClient, pods []nodePod) (err error) {
	for _, p := range pods {
		if !p.outlivesFence() {
			err = errors.Join(err, ignoreNotFound(forceDelete(ctx, r, p.path(), object{"uid": p.Metadata.UID})))
		}
	}
	return err
}

// markNotReady marks a node as not ready, and first its remaining pods: the node controller takes those out of their
// services only if it changes the node itself. A running kubelet corrects both.
func markNotReady(ctx context.Context, r *apiClient, n *node, pods []nodePod, now string) error {
	if !n.isReady() {
		return nil
	}
	set := func(path, uid, status string) error {
		body, err := json.Marshal(object{"metadata": object{"uid": uid}, "status": object{"conditions": []object{{
			"type": "Ready", "status": status, "lastTransitionTime": now,
			"reason": "HostFenced", "message": "The site has fenced the host.",
		}}}})
		if err == nil {
			err = r.do(ctx, http.MethodPatch, path+"/status", "application/strategic-merge-patch+json", body, nil)
		}
		return ignoreNotFound(err)
	}
	for _, p := range pods {
		if p.outlivesFence() && !p.finished() {
			if err := set(p.path(), p.Metadata.UID, "False"); err != nil {
				return err
			}
		}
	}
	return set(nodePath(n.Metadata.Name), n.Metadata.UID, "Unknown")
}

// ignoreNotFound returns nil for [errNotFound], and any other error unchanged.
func ignoreNotFound(err error) error {
	if errors.Is(err, errNotFound) {
		return nil
	}
	return err
}

// isNotBlocklisted returns nil unless Ceph would refuse the clients of this host. The next placement ends the wait.
func (b *reconciler) isNotBlocklisted(context.Context) error {
	if i := b.placement.Isolation(b.ID); i.InForce() || i != nil && i.State == api.Lifting {
		return fmt.Errorf("waiting for the site to take this host off Ceph's blocklist; see 'roost host show %s'",
			b.node)
	}
	return nil
}
