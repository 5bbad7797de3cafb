package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"time"

	"roost/appliance/component/kubernetes/kube"
)

// obsoletePods returns the terminated pods of ReplicaSets, except the newest of each, which shows why it ended. Each
// shutdown of a node leaves such pods, with their logs and writable layers. Kubernetes collects them only above 12,500,
// and a lower threshold would also delete the pods of Jobs.
func obsoletePods(pods map[string]kube.Pod) []kube.Meta {
	var list []kube.Meta
	for _, p := range pods {
		m := p.Metadata
		if (p.Status.Phase == "Succeeded" || p.Status.Phase == "Failed") && m.Deleted.IsZero() &&
			len(m.Owners) == 1 && m.Owners[0].Kind == "ReplicaSet" {
			list = append(list, m)
		}
	}
	slices.SortFunc(list, func(a, b kube.Meta) int {
		return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(a.Name, b.Name))
	})
	var obsolete []kube.Meta
	seen := map[string]bool{}
	for _, m := range list {
		owner := m.Namespace + "/" + m.Owners[0].Name
		if seen[owner] {
			obsolete = append(obsolete, m)
		}
		seen[owner] = true
	}
	return obsolete
}

// deleteObsoletePods deletes pods for a limited time. It leaves the others, and any that fail, to the next pass.
func (r *reconciler) deleteObsoletePods(ctx context.Context) error {
	pods, _ := r.Enforcer.Pods()
	obsolete := obsoletePods(pods)
	if len(obsolete) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return r.withClient(certRoost, func(client *kube.Client) error {
		for _, m := range obsolete {
			path := "/api/v1/namespaces/" + url.PathEscape(m.Namespace) + "/pods/" + url.PathEscape(m.Name)
			err := forceDelete(ctx, client, path, kube.Object{"uid": m.UID})
			if ctx.Err() != nil {
				break
			}
			if err != nil && !errors.Is(err, kube.ErrNotFound) {
				r.Log.Debug("cannot delete a terminated pod", "namespace", m.Namespace, "pod", m.Name, "error", err)
			}
		}
		return nil
	})
}
