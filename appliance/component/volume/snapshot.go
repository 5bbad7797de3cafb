package volume

import (
	"context"
	"slices"
	"syscall"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// image returns the image that has the data of a snapshot of an RBD volume, in its own snapshot baseSnapshot.
func (s snapshot) image() image { return image{s.volume.pool, s.name + snapshotSuffix} }

func (s snapshot) message() *csi.Snapshot {
	return &csi.Snapshot{SnapshotId: s.id(), SourceVolumeId: s.volume.String(), SizeBytes: s.size,
		CreationTime: timestamppb.New(s.created), ReadyToUse: true}
}

// CreateSnapshot takes a snapshot of a volume, which may be in use, or returns the existing one.
func (d *Driver) CreateSnapshot(
	ctx context.Context, r *csi.CreateSnapshotRequest,
) (*csi.CreateSnapshotResponse, error) {
	if r.GetName() == "" || r.GetSourceVolumeId() == "" {
		return nil, status.Error(codes.InvalidArgument, "the request has no name or no volume ID")
	}
	if len(r.GetParameters()) > 0 {
		return nil, status.Error(codes.InvalidArgument, "snapshots have no parameters; remove those of the class")
	}
	volume, ok := parseID(r.GetSourceVolumeId())
	s := snapshot{volume: volume, name: cephName(r.GetName())}
	release, err := d.locks.tryLock("@" + s.name)
	if err != nil {
		return nil, err
	}
	defer release()
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	switch have, err := d.catalog(ctx, func(other snapshot) bool { return other.name == s.name }); {
	case err != nil:
		return nil, toStatus(err)
	case len(have) > 0 && have[0].volume != volume:
		return nil, status.Errorf(codes.AlreadyExists, "snapshot %s exists, of volume %s", s.name, have[0].volume)
	case len(have) > 0:
		return &csi.CreateSnapshotResponse{Snapshot: have[0].message()}, nil
	case !ok:
		return nil, status.Errorf(codes.NotFound, "volume %s does not exist", r.GetSourceVolumeId())
	}
	if err := d.takeSnapshot(ctx, &s); err != nil {
		return nil, toStatus(err)
	}
	if err := d.addToCatalog(ctx, s); err != nil { // the entry may exist, so the sidecar must call again
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	return &csi.CreateSnapshotResponse{Snapshot: s.message()}, nil
}

// takeSnapshot takes a snapshot and sets its size and time. It replaces what an interrupted call has left.
func (d *Driver) takeSnapshot(ctx context.Context, s *snapshot) (err error) {
	c := d.Cluster
	if err := c.removeSnapshot(ctx, *s); err != nil {
		return err
	}
	s.size, err = d.existingSize(ctx, s.volume)
	if err != nil {
		return err
	}
	s.created = time.Now()
	if s.volume.shared() {
		return c.subvolumeSnapshot(ctx, "create", s.volume, s.name)
	}
	if _, err = c.cloneVolume(ctx, s.volume, s.image()); err == nil {
		_, err = c.run(ctx, "snap", "create", s.image().String()+"@"+baseSnapshot, "--no-progress")
	}
	if err == nil {
		s.size, err = c.size(ctx, s.image()) // the volume may have grown meanwhile
	}
	if err != nil {
		_ = c.removeSnapshot(ctx, *s) // the next call does so too
	}
	return err
}

// removeSnapshot removes the data of a snapshot, if it exists.
func (c *Cluster) removeSnapshot(ctx context.Context, s snapshot) error {
	if s.volume.shared() {
		return ignoreMissing(c.subvolumeSnapshot(ctx, "rm", s.volume, s.name))
	}
	return ignoreMissing(c.remove(ctx, s.image()))
}

// DeleteSnapshot removes a snapshot, if it exists. The volumes that were created from it remain.
func (d *Driver) DeleteSnapshot(
	ctx context.Context, r *csi.DeleteSnapshotRequest,
) (*csi.DeleteSnapshotResponse, error) {
	if r.GetSnapshotId() == "" {
		return nil, status.Error(codes.InvalidArgument, "the request has no snapshot ID")
	}
	s, _ := parseSnapshotID(r.GetSnapshotId()) // the catalog has no invalid ID
	release, err := d.locks.tryLock("@" + s.name)
	if err != nil {
		return nil, err
	}
	defer release()
	ctx, cancel := uninterrupted(ctx)
	defer cancel()
	entries, err := d.catalog(ctx, func(other snapshot) bool { return other.id() == r.GetSnapshotId() })
	if err == nil && len(entries) > 0 {
		if err = d.Cluster.removeSnapshot(ctx, s); err == nil {
			d.purge(ctx, s.volume)
		}
	}
	for _, entry := range entries {
		if err == nil {
			err = d.removeFromCatalog(ctx, entry)
		}
	}
	if failed(err, syscall.EAGAIN) {
		return nil, status.Errorf(codes.FailedPrecondition, "snapshot %s is being copied to a new volume", s.id())
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return &csi.DeleteSnapshotResponse{}, nil
}

// ListSnapshots lists snapshots in the order of their IDs. A token is the ID with which a page begins.
func (d *Driver) ListSnapshots(ctx context.Context, r *csi.ListSnapshotsRequest) (*csi.ListSnapshotsResponse, error) {
	if _, ok := parseSnapshotID(r.GetStartingToken()); !ok && r.GetStartingToken() != "" {
		return nil, status.Errorf(codes.Aborted, "invalid token %q; list again without one", r.GetStartingToken())
	}
	list, err := d.catalog(ctx, func(s snapshot) bool {
		return s.id() >= r.GetStartingToken() && (r.GetSnapshotId() == "" || r.GetSnapshotId() == s.id()) &&
			(r.GetSourceVolumeId() == "" || r.GetSourceVolumeId() == s.volume.String())
	})
	if err != nil {
		return nil, toStatus(err)
	}
	out := &csi.ListSnapshotsResponse{}
	for n, s := range slices.CompactFunc(list, func(a, b snapshot) bool { return a.id() == b.id() }) {
		if n > 0 && n == int(r.GetMaxEntries()) {
			out.NextToken = s.id()
			break
		}
		out.Entries = append(out.Entries, &csi.ListSnapshotsResponse_Entry{Snapshot: s.message()})
	}
	return out, nil
}
