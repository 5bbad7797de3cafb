package kubernetes

import (
	"context"
	"errors"
	"slices"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
)

// Ceph volumes have snapshots if the release has the component kubernetes-snapshots. The snapshotter belongs to the
// driver, and runs on every server. The CRDs and the snapshot controller exist once in a cluster, and a user may have
// installed both. So Roost leaves a user's CRDs alone, and runs its controller only with its own.

const (
	snapshotsPart      = "kubernetes-snapshots" // component of the release
	snapshotController = "snapshot-controller.service"
	snapshotCRD        = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/volumesnapshots.snapshot.storage.k8s.io"
)

func (p plan) snapshotUnits() []component.Unit {
	if !p.snapshots {
		return nil
	}
	return []component.Unit{p.sidecar("csi-snapshotter", "Snapshots of volumes on request", "--timeout=2m"),
		p.volumeClient("snapshot-controller", "Controller of volume snapshots", confinement())}
}

// snapshotControllerStep returns the step that starts Roost's snapshot controller, or stops it for a user's. It also
// waits for the CRDs, without which the controller exits.
func (r *reconciler) snapshotControllerStep() component.Step {
	start := r.start(snapshotController)
	wanted := false
	step := start
	step.Check = func(ctx context.Context) error {
		crd := &installed{}
		err := r.withClient(certRoost, func(client *kube.Client) error { return client.Get(ctx, snapshotCRD, crd) })
		if err := kube.IgnoreNotFound(err); err != nil {
			return err
		}
		wanted = !crd.isUsersCRD()
		if wanted {
			return start.Check(ctx)
		}
		state, err := r.Machine.UnitState(ctx, snapshotController)
		if state == "active" || state == "activating" {
			return errors.New("the snapshot controller must stop, because the cluster does not have Roost's CRDs")
		}
		return err
	}
	step.Apply = func(ctx context.Context) error {
		if wanted {
			return start.Apply(ctx)
		}
		return r.Machine.StopUnit(ctx, snapshotController)
	}
	return step
}

// isUsersCRD reports whether a user has created a CRD, or has applied one over Roost's.
func (o *installed) isUsersCRD() bool {
	const kubectlAnnotation = "kubectl.kubernetes.io/last-applied-configuration"
	return o.Metadata.Annotations[digestAnnotation] == "" || o.Metadata.Annotations[kubectlAnnotation] != "" ||
		slices.ContainsFunc(o.Metadata.Writers, func(w kube.Writer) bool {
			return w.Manager != "roost" && w.Subresource == "" && w.Fields.Spec != nil
		})
}
