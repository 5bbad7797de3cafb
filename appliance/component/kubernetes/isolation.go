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
	"roost/appliance/component/kubernetes/kube"
)

const (
	// Epoch and revision of the last placement whose isolation was applied to the node. It changes atomically with the
	// taint, so a former coordinator can neither taint a host that has returned, nor untaint one that is fenced again.
	placementAnnotation = "roost/placement"
)

// isolateFenced takes the nodes of fenced hosts out of service, and returns them to it. A failure delays only that.
func (r *reconciler) isolateFenced(ctx context.Context) error {
	p := r.Placement()
	for _, i := range p.Isolations {
		if i.State != api.Evicting && i.State != api.Untainting {
			continue
		}
		version := fmt.Sprintf("%019d.%019d", r.EpochOf(p), p.Revision) // sorts as text
		err := r.withClient(certRoost, func(client *kube.Client) (err error) {
			for range 3 { // the node controller changes the node at about the same time
				if err = r.isolateNode(ctx, client, i, version); err == nil {
					break
				}
			}
			return err
		})
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			r.Log.Warn("cannot change the node of a fenced host", "node", i.Name, "stage", i.State, "error", err)
		case i.State == api.Untainting:
			r.Complete(i)
		}
	}
	return nil
}

// isolateNode does the work of one stage. Kubernetes would delete the pods of a tainted node by itself, but only once
// it finds the node not ready, and then in a cycle of 20 s.
func (r *reconciler) isolateNode(ctx context.Context, client *kube.Client, i api.Isolation, version string) error {
	// before the version is checked, so that none is from after the host's return
	pods, err := podsOf(ctx, client, i.Name)
	if err != nil {
		return err
	}
	n := &node{}
	if err := client.Get(ctx, kube.NodePath(i.Name), n); err != nil || !owns(&api.Departure{Host: i.Host}, n) {
		return kube.IgnoreNotFound(err)
	}
	if n.Metadata.Annotations[placementAnnotation] > version {
		return errors.New("another controller coordinates Kubernetes, with a newer placement than this host has")
	}
	taints := slices.Clone(n.Spec.Taints)
	if i.State == api.Untainting {
		if slices.ContainsFunc(taints, kube.Taint.IsFence) {
			if err := deleteFenced(ctx, client, pods); err != nil {
				return err
			}
		}
		return setTaints(ctx, client, n, slices.DeleteFunc(taints, kube.Taint.IsFence), version)
	}
	now := r.Now().UTC().Format(time.RFC3339)
	if !slices.ContainsFunc(taints, kube.Taint.IsOutOfService) {
		r.Log.Info("taking the node of a fenced host out of service", "node", i.Name, "pods", len(pods))
		taints = append(taints, kube.Taint{Key: kube.OutOfService, Value: kube.FencedValue, Effect: "NoExecute",
			Added: now})
	}
	if err := setTaints(ctx, client, n, taints, version); err != nil {
		return err
	}
	return errors.Join(deleteFenced(ctx, client, pods), markNotReady(ctx, client, n, pods, now))
}

// setTaints replaces the taints of a node, unless it has changed since it was read.
func setTaints(ctx context.Context, client *kube.Client, n *node, taints []kube.Taint, version string) error {
	if slices.Equal(taints, n.Spec.Taints) && n.Metadata.Annotations[placementAnnotation] == version {
		return nil
	}
	return client.MergePatch(ctx, kube.NodePath(n.Metadata.Name), kube.Object{
		"metadata": kube.Object{"resourceVersion": n.Metadata.Version,
			"annotations": kube.Object{placementAnnotation: version}},
		"spec": kube.Object{"taints": taints},
	})
}

// outlivesFence reports whether a pod stays on a fenced node. Kubernetes terminates one whose toleration expires.
func (g nodePod) outlivesFence() bool {
	return g.Metadata.Deleted == "" && slices.ContainsFunc(g.Spec.Tolerations, kube.Toleration.MatchesFence)
}

func (g nodePod) path() string {
	return "/api/v1/namespaces/" + url.PathEscape(g.Metadata.Namespace) + "/pods/" + url.PathEscape(g.Metadata.Name)
}

func deleteFenced(ctx context.Context, client *kube.Client, pods []nodePod) (err error) {
	for _, p := range pods {
		if !p.outlivesFence() {
			err = errors.Join(err, kube.IgnoreNotFound(forceDelete(ctx, client, p.path(),
				kube.Object{"uid": p.Metadata.UID})))
		}
	}
	return err
}

// markNotReady marks a node as not ready, and first its remaining pods: the node controller takes those out of their
// services only if it changes the node itself. A running kubelet corrects both.
func markNotReady(ctx context.Context, client *kube.Client, n *node, pods []nodePod, now string) error {
	if !n.isReady() {
		return nil
	}
	set := func(path, uid, status string) error {
		body, err := json.Marshal(kube.Object{"metadata": kube.Object{"uid": uid},
			"status": kube.Object{"conditions": []kube.Object{{
				"type": "Ready", "status": status, "lastTransitionTime": now,
				"reason": "HostFenced", "message": "The site has fenced the host.",
			}}}})
		if err == nil {
			err = client.Do(ctx, http.MethodPatch, path+"/status", "application/strategic-merge-patch+json", body, nil)
		}
		return kube.IgnoreNotFound(err)
	}
	for _, p := range pods {
		if p.outlivesFence() && !p.finished() {
			if err := set(p.path(), p.Metadata.UID, "False"); err != nil {
				return err
			}
		}
	}
	return set(kube.NodePath(n.Metadata.Name), n.Metadata.UID, "Unknown")
}

// isNotBlocklisted returns nil unless Ceph would refuse the clients of this host. The next placement ends the wait.
func (r *reconciler) isNotBlocklisted(context.Context) error {
	if i := r.placement.Isolation(r.ID); i.InForce() || i != nil && i.State == api.Lifting {
		return fmt.Errorf("waiting for the site to take this host off Ceph's blocklist; see 'roost host show %s'",
			r.node)
	}
	return nil
}
