package kubernetes

import (
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"roost/appliance/component/kubernetes/kube"
)

// Snapshot is a snapshot of a volume in Ceph.
type Snapshot struct {
	Name     string // NAMESPACE/NAME of its VolumeSnapshot
	Storage  Storage
	Handle   string // handle of its volume, which may have been deleted
	CephName string
}

// snapshotContent is the part of a VolumeSnapshotContent that locates its data.
type snapshotContent struct {
	Metadata kube.Meta
	Spec     struct {
		Driver            string
		VolumeSnapshotRef struct{ Namespace, Name string }
	}
	Status struct{ SnapshotHandle string }
}

type labeled struct{ Metadata kube.Meta }

// Snapshots returns the complete snapshots of Roost's driver that are not about to be deleted. It omits those that the
// site has taken before the upgrade of an application, because it forgets them by itself if they are lost.
func (c Claims) Snapshots(ctx context.Context) (all []Snapshot, err error) {
	var contents map[string]snapshotContent
	var snapshots map[string]labeled
	err = c.with(ctx, func(client *kube.Client) (err error) {
		snapshots, err = kube.ListByName(ctx, client, "/apis/snapshot.storage.k8s.io/v1/volumesnapshots",
			func(s *labeled) kube.Meta { return s.Metadata })
		if err != nil {
			return err
		}
		contents, err = kube.ListByName(ctx, client, "/apis/snapshot.storage.k8s.io/v1/volumesnapshotcontents",
			func(c *snapshotContent) kube.Meta { return c.Metadata })
		return err
	})
	if errors.Is(err, kube.ErrNotFound) { // the cluster has no such CRD
		return nil, nil
	}
	for _, key := range slices.Sorted(maps.Keys(contents)) {
		content := contents[key]
		ref := content.Spec.VolumeSnapshotRef
		volume, name, taken := strings.Cut(content.Status.SnapshotHandle, "@")
		isSites := snapshots[path.Join(ref.Namespace, ref.Name)].Metadata.Labels[kube.ApplicationLabel] != ""
		if taken && content.Spec.Driver == driverName && content.Metadata.Deleted.IsZero() && !isSites {
			all = append(all, Snapshot{path.Join(ref.Namespace, ref.Name), storageInCeph(volume), volume, name})
		}
	}
	return all, err
}
