package application

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/component/application/helm"
	"roost/appliance/component/kubernetes/kube"
)

const (
	snapshotGroup = "snapshot.storage.k8s.io/v1"
	snapshotLabel = "roost.local/snapshots" // ID of the snapshots of one attempt
	snapshotLimit = 5 * time.Minute         // time for a snapshot to become complete
)

// claim is a PersistentVolumeClaim.
type claim struct {
	Metadata meta
	Spec     kube.Object
	Status   struct{ Phase string }
}

// uses reports whether the pods of a workload use a claim.
func (w *workload) uses(claim string) bool {
	for _, template := range w.Spec.VolumeClaimTemplates {
		ordinal, found := strings.CutPrefix(claim, template.Metadata.Name+"-"+w.Metadata.Name+"-")
		if _, err := strconv.ParseUint(ordinal, 10, 32); found && err == nil {
			return true
		}
	}
	for _, v := range w.Spec.Template.Spec.Volumes {
		if v.PersistentVolumeClaim.ClaimName == claim {
			return true
		}
	}
	return false
}

// claims returns the claims that the release has created or uses, with its workloads.
func (s space) claims(ctx context.Context) ([]claim, []workload, error) {
	workloads, err := s.workloads(ctx)
	if err != nil {
		return nil, nil, err
	}
	all, err := list[claim](ctx, s, s.path("", "persistentvolumeclaims"))
	return slices.DeleteFunc(all, func(c claim) bool {
		return c.Metadata.Annotations[helm.ReleaseAnnotation] != s.name &&
			c.Metadata.Annotations[helm.HookOfAnnotation] != s.name &&
			!slices.ContainsFunc(workloads, func(w workload) bool { return w.uses(c.Metadata.Name) })
	}), workloads, err
}

// protectClaims does for the objects of an adopted release what the post-renderer does for the site's.
func (s space) protectClaims(ctx context.Context) error {
	claims, workloads, err := s.claims(ctx)
	for _, w := range workloads {
		if policy := w.Spec.Retention; err == nil && (policy.WhenDeleted == "Delete" || policy.WhenScaled == "Delete") {
			retain := kube.Object{"whenDeleted": "Retain", "whenScaled": "Retain"}
			settings := kube.Object{"persistentVolumeClaimRetentionPolicy": retain}
			err = s.MergePatch(ctx, w.path, kube.Object{"spec": settings})
		}
	}
	for _, c := range claims {
		have := c.Metadata.Annotations
		if err == nil && have[helm.ReleaseAnnotation] == s.name && have[helm.PolicyAnnotation] != "keep" {
			keep := kube.Object{"annotations": kube.Object{helm.PolicyAnnotation: "keep"}}
			err = s.MergePatch(ctx, kube.ClaimPath(s.namespace(), c.Metadata.Name), kube.Object{"metadata": keep})
		}
	}
	return err
}

// volumeSnapshot is a VolumeSnapshot.
type volumeSnapshot struct {
	Metadata kube.Meta
	Status   struct {
		ReadyToUse bool
		Error      struct{ Message string }
	}
}

func (s space) snapshotName(claim, id string) string {
	return kube.Shorten(s.name+"-"+claim, 200) + "-" + id
}

func (s space) snapshotPath(claim, id string) string {
	return s.path(snapshotGroup, "volumesnapshots/"+s.snapshotName(claim, id))
}

func (k *kubernetes) snapshot(ctx context.Context, t target, id string) (names []string, err error) {
	err = k.in(ctx, t, func(s space) error {
		names, err = k.requestSnapshots(ctx, s, id)
		for _, name := range names {
			if err == nil {
				err = s.checkSnapshot(ctx, name, id)
			}
		}
		return err
	})
	return names, err
}

// requestSnapshots creates a snapshot of each claim whose driver has a class for that, and returns those claims.
func (k *kubernetes) requestSnapshots(ctx context.Context, s space, id string) (names []string, err error) {
	classes, err := s.snapshotClasses(ctx)
	if err != nil || len(classes) == 0 {
		return nil, err
	}
	claims, _, err := s.claims(ctx)
	if err != nil {
		return nil, err
	}
	for _, c := range claims {
		if c.Status.Phase != "Bound" || !c.Metadata.Deleted.IsZero() {
			continue
		}
		var volume struct {
			Spec struct{ CSI struct{ Driver string } }
		}
		if err := s.Get(ctx, fmt.Sprint("/api/v1/persistentvolumes/", c.Spec["volumeName"]), &volume); err != nil {
			return nil, err
		}
		if class := classes[volume.Spec.CSI.Driver]; class != "" {
			if err := k.requestSnapshot(ctx, s, c.Metadata.Name, class, id); err != nil {
				return nil, err
			}
			names = append(names, c.Metadata.Name)
		}
	}
	return names, nil
}

// requestSnapshot creates a snapshot unless it exists. It first flushes the claim, or the snapshot would miss the files
// that were written without fsync in the last half minute. A host that is down does not prevent an upgrade.
func (k *kubernetes) requestSnapshot(ctx context.Context, s space, claim, class, id string) error {
	if err := s.Get(ctx, s.snapshotPath(claim, id), new(volumeSnapshot)); !errors.Is(err, kube.ErrNotFound) {
		return err
	}
	if err := k.flush(ctx, s.namespace(), claim); err != nil {
		k.log.Warn("cannot flush a claim before its snapshot", "application", s.name, "claim", claim, "error", err)
	}
	return refuseIfInvalid(s.Apply(ctx, s.newSnapshot(claim, class, id)))
}

// snapshotClasses returns a VolumeSnapshotClass for each driver that has one, by preference its default.
func (s space) snapshotClasses(ctx context.Context) (map[string]string, error) {
	type class struct {
		Metadata meta
		Driver   string
	}
	all, err := list[class](ctx, s, "/apis/"+snapshotGroup+"/volumesnapshotclasses")
	byDriver := map[string]string{}
	for _, c := range all {
		isDefault := c.Metadata.Annotations["snapshot.storage.kubernetes.io/is-default-class"] == "true"
		if byDriver[c.Driver] == "" || isDefault {
			byDriver[c.Driver] = c.Metadata.Name
		}
	}
	return byDriver, kube.IgnoreNotFound(err) // a cluster without Ceph has no such resource
}

func (s space) newSnapshot(claim, class, id string) kube.Object {
	return kube.Object{
		"apiVersion": snapshotGroup, "kind": "VolumeSnapshot",
		"metadata": kube.Object{
			"name": s.snapshotName(claim, id), "namespace": s.namespace(),
			"labels": kube.Object{ownerLabel: s.name, snapshotLabel: id},
		},
		"spec": kube.Object{
			"volumeSnapshotClassName": class, "source": kube.Object{"persistentVolumeClaimName": claim},
		},
	}
}

// checkSnapshot returns nil if the snapshot of a claim is complete.
func (s space) checkSnapshot(ctx context.Context, claim, id string) error {
	var have volumeSnapshot
	switch err := s.Get(ctx, s.snapshotPath(claim, id), &have); {
	case errors.Is(err, kube.ErrNotFound) || !have.Metadata.Deleted.IsZero():
		return refuse("somebody has deleted the snapshot of the claim %s", claim)
	case err != nil || have.Status.ReadyToUse:
		return err
	case time.Since(have.Metadata.Created) > snapshotLimit:
		return refuse("the snapshot of the claim %s is not complete after %s. %s", claim, snapshotLimit,
			have.Status.Error.Message)
	}
	return fmt.Errorf("the snapshot of the claim %s is not complete yet", claim)
}

func (k *kubernetes) pruneSnapshots(ctx context.Context, t target, keep []snapshot) error {
	return k.in(ctx, t, func(s space) error {
		path := s.path(snapshotGroup, "volumesnapshots")
		all, err := list[volumeSnapshot](ctx, s, path+selecting(ownerLabel+"="+s.name))
		for _, have := range all {
			id := have.Metadata.Labels[snapshotLabel]
			if err == nil && id != "" && !slices.ContainsFunc(keep, func(k snapshot) bool { return k.ID == id }) {
				err = s.delete(ctx, path+"/"+have.Metadata.Name)
			}
		}
		return kube.IgnoreNotFound(err)
	})
}
