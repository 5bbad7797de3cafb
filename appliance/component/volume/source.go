package volume

import (
	"cmp"
	"context"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// source is the content of a new volume: a snapshot, or, without a name, a volume as it is now.
type source struct{ snapshot }

func (s source) isVolume() bool { return s.name == "" }

func (s source) String() string {
	if s.isVolume() {
		return s.volume.String()
	}
	return s.id()
}

// sourceOf returns the source of a request for a volume.
func sourceOf(content *csi.VolumeContentSource, to image) (from source, err error) {
	id := content.GetVolume().GetVolumeId()
	ok := false
	from.volume, ok = parseID(id)
	if content.GetSnapshot() != nil {
		id = content.GetSnapshot().GetSnapshotId()
		from.snapshot, ok = parseSnapshotID(id)
	}
	switch {
	case id == "":
		return from, status.Error(codes.InvalidArgument, "the source of the request has no ID")
	case !ok:
		return from, status.Errorf(codes.NotFound, "%s does not exist: invalid ID for this driver", id)
	case from.volume.shared() != to.shared():
		return from, status.Errorf(codes.InvalidArgument,
			"cannot copy %s between RBD and CephFS; use the storage class of the source", id)
	}
	return from, nil
}

// createFrom creates a volume from the source of a request, or finds the existing one. It returns its size.
func (d *Driver) createFrom(ctx context.Context, r *csi.CreateVolumeRequest, to image) (size int64, err error) {
	from, err := sourceOf(r.GetVolumeContentSource(), to)
	if err != nil {
		return 0, err
	}
	if to.shared() {
		size, err = d.cloneShared(ctx, from, to, r.GetCapacityRange())
	} else {
		size, err = d.cloneRBD(ctx, from, to, r)
	}
	if err == nil && !fits(size, r.GetCapacityRange()) {
		err = status.Errorf(codes.AlreadyExists, "volume %s exists with another size, %d bytes", to, size)
	}
	return size, err
}

// checkSource fails if a source does not exist, or is larger than a capacity range allows.
func (d *Driver) checkSource(ctx context.Context, from source, r *csi.CapacityRange) (err error) {
	size := int64(0)
	if from.isVolume() {
		size, err = d.existingSize(ctx, from.volume)
	} else if found, failure := d.catalog(ctx, func(s snapshot) bool { return s.id() == from.id() }); len(found) > 0 {
		size = found[0].size
	} else {
		err = cmp.Or(failure, status.Errorf(codes.NotFound, "snapshot %s does not exist", from))
	}
	if limit := r.GetLimitBytes(); err == nil && limit > 0 && size > limit {
		err = status.Errorf(codes.OutOfRange, "%s has %d bytes; request at least that size", from, size)
	}
	return err
}

// growClone grows a new volume to the required size, if its source was smaller. It returns the size.
func (c *Cluster) growClone(ctx context.Context, i image, r *csi.CapacityRange) (int64, error) {
	size, err := c.size(ctx, i)
	if err != nil || size >= r.GetRequiredBytes() {
		return size, err
	}
	size, err = requestedSize(r)
	if err != nil {
		return 0, err
	}
	return size, c.grow(ctx, i, size)
}

func ignoreMissing(err error) error {
	if failed(err, syscall.ENOENT) {
		return nil
	}
	return err
}
