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
	var nodes []localNode
	err = c.with(ctx, func(r *apiClient) error { return listInto(ctx, r, "/api/v1/nodes", &nodes) })
	for _, n := range nodes {
		if report, current := n.report(); current && !n.isTainted() {
			all = append(all, LocalHost{n.host(), n.Metadata.Name, report.Available})
		}
	}
	return all, err
}

func affinityTo(host string) object {
	return object{"required": object{"nodeSelectorTerms": []object{{
		"matchExpressions": []object{{"key": local.TopologyKey, "operator": "In", "values": []string{host}}},
	}}}}
}

// Pin moves the persistent volume of a claim to the host [Claim.Pinned], if it exists.
func (c Claims) Pin(ctx context.Context, claim *Claim) error {
	return c.with(ctx, func(r *apiClient) error { return r.pin(ctx, claim.Volume, claim.Pinned) })
}

// pin replaces a persistent volume, because its affinity is immutable. The claim remains, and is bound again.
func (r *apiClient) pin(ctx context.Context, name, host string) error {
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
		err := errors.Join(ignoreNotFound(mergePatch(ctx, r, path, release)),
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
