package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"time"

	"roost/appliance/component/volume/local"
)

// LocalHost is a node that can get local volumes.
type LocalHost struct {
	ID, Name  string
	Available int64 // bytes
}

// LocalHosts returns the nodes that are ready and schedulable, by name.
func (c Claims) LocalHosts(ctx context.Context) (all []LocalHost, err error) {
	err = c.with(ctx, func(r *apiClient) error {
		all, err = listLocalHosts(ctx, r)
		return err
	})
	return all, err
}

// listLocalHosts returns the nodes that are ready and schedulable, by name.
func listLocalHosts(ctx context.Context, r *apiClient) (all []LocalHost, err error) {
	var nodes []localNode
	err = listInto(ctx, r, "/api/v1/nodes", &nodes)
	for _, n := range nodes {
		if report, current := n.report(); current && !n.isTainted() {
			all = append(all, LocalHost{n.host(), n.Metadata.Name, report.Available})
		}
	}
	return all, err
}

// affinityTo returns the node affinity of a volume on the host with an ID.
func affinityTo(host string) object {
	return object{"required": object{"nodeSelectorTerms": []object{{
		"matchExpressions": []object{{"key": local.TopologyKey, "operator": "In", "values": []string{host}}},
	}}}}
}

// Pin moves the persistent volume of a claim to the host [Claim.Pinned], if it exists.
func (c Claims) Pin(ctx context.Context, claim *Claim) error {
	return c.with(ctx, func(r *apiClient) error { return pinVolume(ctx, r, claim.Volume, claim.Pinned) })
}

// pinVolume replaces a persistent volume, because its affinity is immutable. The claim remains, and is bound again.
func pinVolume(ctx context.Context, r *apiClient, name, host string) error {
	var have struct {
		Metadata localMeta
		Spec     object
	}
	path := volumesPath + "/" + url.PathEscape(name)
	if err := r.get(ctx, path, &have); err != nil {
		return ignoreNotFound(err)
	}
	have.Spec["nodeAffinity"] = affinityTo(host)
	body, _ := json.Marshal(object{ // it was decoded from JSON
		"apiVersion": "v1", "kind": "PersistentVolume", "spec": have.Spec, "metadata": object{
			"name": name, "labels": have.Metadata.Labels, "annotations": have.Metadata.Annotations,
			"finalizers": []string{reclaimFinalizer},
		},
	})
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Minute) // the claim must not remain lost
	defer cancel()
	if err := r.do(ctx, http.MethodDelete, path, "", nil, nil); err != nil {
		return err
	}
	for {
		release := object{"metadata": object{"uid": have.Metadata.UID, "finalizers": nil}}
		err := errors.Join(ignoreNotFound(r.mergePatch(ctx, path, release)),
			r.do(ctx, http.MethodPost, volumesPath, "application/json", body, nil))
		var now localVolume
		if r.get(ctx, path, &now) == nil && now.host() == host {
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
