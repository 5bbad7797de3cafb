package localvolume

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/volume/local"
)

// Host is a node that can get local volumes.
type Host struct {
	ID, Name  string
	Available int64 // bytes
}

// Hosts returns the nodes that are ready and schedulable, by name.
func Hosts(ctx context.Context, client *kube.Client) (all []Host, err error) {
	var nodes []kubeNode
	err = listInto(ctx, client, "/api/v1/nodes", &nodes)
	for _, n := range nodes {
		if report, current := n.report(); current && !n.isTainted() {
			all = append(all, Host{n.host(), n.Metadata.Name, report.Available})
		}
	}
	return all, err
}

// AffinityTo returns the node affinity of a volume on the host with an ID.
func AffinityTo(host string) kube.Object {
	return kube.Object{"required": kube.Object{"nodeSelectorTerms": []kube.Object{{
		"matchExpressions": []kube.Object{{"key": local.TopologyKey, "operator": "In", "values": []string{host}}},
	}}}}
}

// Pin replaces a persistent volume, because its affinity is immutable. The claim remains, and is bound again.
func Pin(ctx context.Context, client *kube.Client, name, host string) error {
	var have struct {
		Metadata versionedMeta
		Spec     kube.Object
	}
	path := volumesPath + "/" + url.PathEscape(name)
	if err := client.Get(ctx, path, &have); err != nil {
		return kube.IgnoreNotFound(err)
	}
	have.Spec["nodeAffinity"] = AffinityTo(host)
	body, _ := json.Marshal(kube.Object{ // it was decoded from JSON
		"apiVersion": "v1", "kind": "PersistentVolume", "spec": have.Spec, "metadata": kube.Object{
			"name": name, "labels": have.Metadata.Labels, "annotations": have.Metadata.Annotations,
			"finalizers": []string{ReclaimFinalizer},
		},
	})
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute) // the claim must not remain lost
	defer cancel()
	if err := client.Do(ctx, http.MethodDelete, path, "", nil, nil); err != nil {
		return err
	}
	for {
		release := kube.Object{"metadata": kube.Object{"uid": have.Metadata.UID, "finalizers": nil}}
		err := errors.Join(kube.IgnoreNotFound(client.MergePatch(ctx, path, release)),
			client.Do(ctx, http.MethodPost, volumesPath, "application/json", body, nil))
		var now PersistentVolume
		if client.Get(ctx, path, &now) == nil && now.Host() == host {
			return nil
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return fmt.Errorf("cannot create the persistent volume %s again; restore the claim under another name: %w",
				name, cmp.Or(err, ctx.Err()))
		}
	}
}
