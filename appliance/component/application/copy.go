package application

import (
	"context"
	"errors"
	"fmt"
	"time"

	"roost/appliance/component/kubernetes/kube"
)

// A copy is a temporary claim with the name and the data of a snapshot. A restore takes its volume away from it.

const (
	copyLimit = time.Hour // CephFS copies each file
	// A class that waits for the first consumer creates a volume only for a claim with this annotation.
	selectedNodeAnnotation = "volume.kubernetes.io/selected-node"
)

func (s space) copyPath(claim, id string) string {
	return kube.ClaimPath(s.namespace(), s.snapshotName(claim, id))
}

// copySnapshot returns the volume that has the data of a claim's snapshot. It fails until that is complete.
func (s space) copySnapshot(ctx context.Context, c *claim, id string) (volume string, err error) {
	name := c.Metadata.Name
	if err := s.checkSnapshot(ctx, name, id); err != nil {
		return "", err
	}
	var have claim
	switch err := s.Get(ctx, s.copyPath(name, id), &have); {
	case errors.Is(err, kube.ErrNotFound):
		if err := s.createClaim(ctx, s.newCopy(c, id)); err != nil {
			return "", refuseIfInvalid(err)
		}
	case err != nil:
		return "", err
	case !have.Metadata.Deleted.IsZero(): // it is that of an earlier restore
	case have.Status.Phase == "Bound":
		return fmt.Sprint(have.Spec["volumeName"]), nil
	case time.Since(have.Metadata.Created) > copyLimit:
		return "", refuse("the snapshot of the claim %s is not copied after %s; see the events of the namespace, and "+
			"the free space of its storage", name, copyLimit)
	}
	return "", fmt.Errorf("the snapshot of the claim %s is being copied", name)
}

func (s space) newCopy(c *claim, id string) kube.Object {
	name := s.snapshotName(c.Metadata.Name, id)
	metadata := kube.Object{"name": name, "labels": kube.Object{ownerLabel: s.name}}
	if node := c.Metadata.Annotations[selectedNodeAnnotation]; node != "" {
		metadata["annotations"] = kube.Object{selectedNodeAnnotation: node}
	}
	source := kube.Object{"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": name}
	return s.claimLike(c, metadata, kube.Object{"dataSource": source})
}

// reserveCopy binds the volume of a copy to the name of the claim that it replaces. It then outlasts the copy.
func (s space) reserveCopy(ctx context.Context, name string, plan *restore) error {
	path := "/api/v1/persistentvolumes/" + plan.volumeOf(name)
	var volume struct {
		Metadata struct{ ResourceVersion string }
		Spec     struct{ ClaimRef struct{ Name string } }
		Status   struct{ Phase string }
	}
	switch err := kube.IgnoreNotFound(s.Get(ctx, path, &volume)); {
	case err != nil || volume.Spec.ClaimRef.Name == name:
		return err
	case volume.Status.Phase != "Bound":
		return refuse("somebody has deleted the copy of the snapshot of the claim %s", name)
	}
	return s.MergePatch(ctx, path, kube.Object{
		"metadata": kube.Object{"resourceVersion": volume.Metadata.ResourceVersion},
		"spec":     kube.Object{"claimRef": kube.Object{"name": name, "uid": nil, "resourceVersion": nil}},
	})
}

func (s space) deleteCopies(ctx context.Context, claims []string, id string) error {
	for _, name := range claims {
		if err := s.delete(ctx, s.copyPath(name, id)); err != nil {
			return err
		}
	}
	return nil
}
