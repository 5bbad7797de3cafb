package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/url"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
)

// owns reports whether a node belongs to a departed host. A stored node of release 0.2 may have no label.
func owns(d *api.Departure, n *node) bool {
	owner := n.Metadata.Labels[hostLabel]
	return !d.Replaced && (owner == d.Host || owner == "")
}

// removeDeparted deletes the nodes and pods of forgotten hosts, and reports those that have none. Their controllers
// then start the pods elsewhere, so this waits until Ceph has blocklisted the host. A failure delays only the removal.
func (r *reconciler) removeDeparted(ctx context.Context) error {
	var removed []string
	for _, d := range r.placement.Departures {
		if d.State != api.Removing && d.State != api.Removed {
			continue
		}
		err := r.withClient(certRoost, func(client *kube.Client) error { return r.removeNode(ctx, client, &d) })
		switch {
		case err == nil || errors.Is(err, kube.ErrNotFound):
			removed = append(removed, d.Host)
		case ctx.Err() != nil:
			return ctx.Err()
		default:
			r.Log.Warn("cannot remove the node of a forgotten host", "node", d.Name, "error", err)
		}
	}
	r.observe(func(s *api.KubernetesStatus) { s.Removed = removed })
	return nil
}

// removeNode deletes the pods before the node, because a successor may register as soon as the node is gone.
func (r *reconciler) removeNode(ctx context.Context, client *kube.Client, d *api.Departure) error {
	if d.Replaced {
		return nil
	}
	n := &node{}
	pods := kube.List[node]{} // only the metadata of the pods is used
	if err := client.Get(ctx, kube.NodePath(d.Name), n); err != nil || !owns(d, n) {
		return err
	}
	if err := client.Get(ctx, "/api/v1/pods?fieldSelector="+url.QueryEscape("spec.nodeName="+d.Name),
		&pods); err != nil {
		return err
	}
	for _, p := range pods.Items {
		m := p.Metadata
		path := "/api/v1/namespaces/" + url.PathEscape(m.Namespace) + "/pods/" + url.PathEscape(m.Name)
		if err := forceDelete(ctx, client, path, kube.Object{"uid": m.UID}); err != nil &&
			!errors.Is(err, kube.ErrNotFound) {
			return err
		}
	}
	r.Log.Info("removing the node of a forgotten host", "node", d.Name, "pods", len(pods.Items))
	return forceDelete(ctx, client, kube.NodePath(d.Name),
		kube.Object{"uid": n.Metadata.UID, "resourceVersion": n.Metadata.Version})
}

// forceDelete deletes an object without waiting for a kubelet, unless it was replaced.
func forceDelete(ctx context.Context, client *kube.Client, path string, preconditions kube.Object) error {
	body, err := json.Marshal(kube.Object{
		"apiVersion": "v1", "kind": "DeleteOptions", "gracePeriodSeconds": 0, "preconditions": preconditions,
	})
	if err != nil {
		return err
	}
	return client.Do(ctx, http.MethodDelete, path, "application/json", body, nil)
}
