package volume

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"slices"
	"strings"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// defaultSize is the size of a volume if the request specifies none.
const defaultSize = 1 << 30

// access is the access mode of a volume on a host.
type access int

const (
	accessExclusive access = iota // only this host writes
	accessReadOnly                // no host writes
	accessShared                  // several hosts write; users of a block device must coordinate
)

func accessNames() []string { return []string{"exclusive", "read-only", "shared"} }

func (a access) String() string { return accessNames()[a] }

// accessOf returns the access mode for a volume capability.
func accessOf(i image, c *csi.VolumeCapability) (access, error) {
	if i.shared() {
		return sharedAccess(c)
	}
	if c.GetMount() == nil && c.GetBlock() == nil {
		return 0, status.Error(codes.InvalidArgument,
			"the request has no volume capability for a file system or a block device")
	}
	if err := validFileSystem(c.GetMount().GetFsType()); err != nil {
		return 0, err
	}
	switch c.GetAccessMode().GetMode() {
	case csi.VolumeCapability_AccessMode_SINGLE_NODE_WRITER, csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER,
		csi.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER:
		return accessExclusive, nil
	case csi.VolumeCapability_AccessMode_SINGLE_NODE_READER_ONLY,
		csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY:
		return accessReadOnly, nil
	case csi.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER:
		if c.GetBlock() != nil {
			return accessShared, nil
		}
	}
	return 0, status.Errorf(codes.InvalidArgument,
		"access mode %s is not supported for this kind of volume; use ReadWriteOnce, a block "+
			"device, or the storage class ceph-files, which needs CephFS (ceph.files: true)",
		c.GetAccessMode().GetMode())
}

func validCapabilities(i image, list []*csi.VolumeCapability) error {
	if len(list) == 0 {
		return status.Error(codes.InvalidArgument, "the request has no volume capability")
	}
	for _, c := range list {
		if _, err := accessOf(i, c); err != nil {
			return err
		}
	}
	return nil
}

// poolParameter is the parameter of a storage class that names a pool.
const poolParameter = "pool"

// target returns the image for a CreateVolume request.
func (d *Driver) target(name string, parameters map[string]string) (image, error) {
	out := image{d.Pool, cephName(name)}
	for key, value := range parameters {
		if key != poolParameter {
			return out, status.Errorf(codes.InvalidArgument, "unknown parameter %q; only pool is supported", key)
		}
		out.pool = value
	}
	if !isName(out.pool) {
		return out, status.Errorf(codes.InvalidArgument, "%q is not a valid pool name", out.pool)
	}
	return out, nil
}

// cephName returns the name in Ceph for that of a request. Names that Ceph accepts are used unchanged, so that
// operators can find them.
func cephName(name string) string {
	const long = "name-"
	if isName(name) && !strings.HasPrefix(name, long) {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	return long + hex.EncodeToString(sum[:])
}

// requestedSize returns the size in bytes for a capacity range, a multiple of 1 MiB.
func requestedSize(r *csi.CapacityRange) (int64, error) {
	required := r.GetRequiredBytes()
	limit := r.GetLimitBytes()
	if required < 0 || limit < 0 || limit > 0 && required > limit || required > 1<<60 {
		return 0, status.Errorf(codes.InvalidArgument, "invalid size: at least %d and at most %d bytes",
			required, limit)
	}
	size := (required + mib - 1) / mib * mib
	if required == 0 {
		size = defaultSize
		if limit > 0 && limit < size {
			size = limit / mib * mib
		}
	}
	if limit > 0 && size > limit || size == 0 {
		return 0, status.Errorf(codes.OutOfRange, "no multiple of 1 MiB is at least %d and at most %d bytes",
			required, limit)
	}
	return size, nil
}

// CreateVolume creates a volume, empty or from a snapshot or another volume, or returns the existing one.
func (d *Driver) CreateVolume(ctx context.Context, r *csi.CreateVolumeRequest) (*csi.CreateVolumeResponse, error) {
	if r.GetName() == "" {
		return nil, status.Error(codes.InvalidArgument, "the request has no name")
	}
	if len(r.GetMutableParameters()) > 0 {
		return nil, status.Error(codes.InvalidArgument, "volumes have no mutable parameters")
	}
	image, err := d.target(r.GetName(), r.GetParameters())
	if err == nil {
		err = validCapabilities(image, r.GetVolumeCapabilities())
	}
	if err != nil {
		return nil, err
	}
	size, err := requestedSize(r.GetCapacityRange())
	if err != nil {
		return nil, err
	}
	release, err := d.locks.tryLock(image.String())
	if err != nil {
		return nil, err
	}
	defer release()
	if r.GetVolumeContentSource() != nil {
		size, err = d.createFrom(ctx, r, image)
	} else if err = d.Cluster.create(ctx, image, size); failed(err, syscall.EEXIST) {
		size, err = d.Cluster.size(ctx, image)
		if err == nil && !fits(size, r.GetCapacityRange()) {
			return nil, status.Errorf(codes.AlreadyExists, "volume %s exists with another size, %d bytes", image, size)
		}
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return &csi.CreateVolumeResponse{Volume: &csi.Volume{VolumeId: image.String(), CapacityBytes: size,
		ContentSource: r.GetVolumeContentSource()}}, nil
}

func fits(size int64, r *csi.CapacityRange) bool {
	return size >= r.GetRequiredBytes() && (r.GetLimitBytes() == 0 || size <= r.GetLimitBytes())
}

// toStatus converts an error to a gRPC status error.
func toStatus(err error) error {
	switch _, isStatus := status.FromError(err); {
	case isStatus: // or nil
		return err
	case errors.Is(err, context.DeadlineExceeded):
		return status.Error(codes.DeadlineExceeded, err.Error())
	case errors.Is(err, context.Canceled):
		return status.Error(codes.Canceled, err.Error())
	}
	return status.Error(codes.Internal, err.Error())
}

// DeleteVolume removes a volume, if it exists. Its snapshots and clones remain.
func (d *Driver) DeleteVolume(ctx context.Context, r *csi.DeleteVolumeRequest) (*csi.DeleteVolumeResponse, error) {
	image, release, err := d.acquire(r.GetVolumeId())
	if status.Code(err) == codes.NotFound {
		return &csi.DeleteVolumeResponse{}, nil
	}
	if err != nil {
		return nil, err
	}
	defer release()
	err = d.Cluster.remove(ctx, image)
	if failed(err, syscall.EBUSY) || failed(err, syscall.ENOTEMPTY) {
		return nil, status.Errorf(codes.FailedPrecondition, "volume %s is in use: %v", image, err)
	}
	if err != nil && !failed(err, syscall.ENOENT) {
		return nil, toStatus(err)
	}
	d.purge(ctx, image)
	return &csi.DeleteVolumeResponse{}, nil
}

// acquire validates the volume ID and the paths of a request, and locks the volume until release is called.
func (d *Driver) acquire(id string, paths ...string) (i image, release func(), err error) {
	if id == "" || slices.Contains(paths, "") {
		return image{}, nil, status.Error(codes.InvalidArgument, "the request has no volume ID or no path")
	}
	i, ok := parseID(id)
	if !ok {
		return i, nil, status.Errorf(codes.NotFound, "volume %s does not exist: invalid ID for this driver", id)
	}
	release, err = d.locks.tryLock(id)
	return i, release, err
}

// acquireFor is like acquire, for a request with a volume capability.
func (d *Driver) acquireFor(
	c *csi.VolumeCapability, id string, paths ...string,
) (i image, mode access, release func(), err error) {
	parsed, _ := parseID(id) // acquire reports an invalid ID
	mode, err = accessOf(parsed, c)
	if err != nil {
		return image{}, mode, nil, err
	}
	i, release, err = d.acquire(id, paths...)
	return i, mode, release, err
}

// existingSize returns the size of a volume, or NotFound.
func (d *Driver) existingSize(ctx context.Context, i image) (int64, error) {
	size, err := d.Cluster.size(ctx, i)
	if failed(err, syscall.ENOENT) {
		return 0, status.Errorf(codes.NotFound, "volume %s does not exist", i)
	}
	return size, toStatus(err)
}

// ValidateVolumeCapabilities reports whether a volume supports the given capabilities.
func (d *Driver) ValidateVolumeCapabilities(
	ctx context.Context, r *csi.ValidateVolumeCapabilitiesRequest,
) (*csi.ValidateVolumeCapabilitiesResponse, error) {
	if len(r.GetVolumeCapabilities()) == 0 {
		return nil, status.Error(codes.InvalidArgument, "the request has no volume capability")
	}
	image, release, err := d.acquire(r.GetVolumeId())
	if err != nil {
		return nil, err
	}
	defer release()
	if _, err := d.existingSize(ctx, image); err != nil {
		return nil, err
	}
	if err := validCapabilities(image, r.GetVolumeCapabilities()); err != nil {
		return &csi.ValidateVolumeCapabilitiesResponse{Message: status.Convert(err).Message()}, nil
	}
	return &csi.ValidateVolumeCapabilitiesResponse{Confirmed: &csi.ValidateVolumeCapabilitiesResponse_Confirmed{
		VolumeContext: r.GetVolumeContext(), VolumeCapabilities: r.GetVolumeCapabilities(),
		Parameters: r.GetParameters(),
	}}, nil
}

// ControllerExpandVolume resizes a volume. It leaves an image that is locked to NodeExpandVolume on the lock's host.
func (d *Driver) ControllerExpandVolume(
	ctx context.Context, r *csi.ControllerExpandVolumeRequest,
) (*csi.ControllerExpandVolumeResponse, error) {
	if r.GetCapacityRange() == nil {
		return nil, status.Error(codes.InvalidArgument, "the request has no size")
	}
	wanted, err := requestedSize(r.GetCapacityRange())
	if err != nil {
		return nil, err
	}
	image, release, err := d.acquire(r.GetVolumeId())
	if err != nil {
		return nil, err
	}
	defer release()
	size, err := d.existingSize(ctx, image)
	if err != nil {
		return nil, err
	}
	if size < wanted {
		var locked *holder
		if !image.shared() {
			locked, err = d.Cluster.holder(ctx, image)
		}
		if err == nil && locked == nil {
			err = d.Cluster.grow(ctx, image, wanted)
		}
		if err != nil {
			return nil, toStatus(err)
		}
		size = wanted
	}
	return &csi.ControllerExpandVolumeResponse{CapacityBytes: size, NodeExpansionRequired: !image.shared()}, nil
}

// ControllerGetCapabilities lists what the controller service supports.
func (d *Driver) ControllerGetCapabilities(
	context.Context, *csi.ControllerGetCapabilitiesRequest,
) (*csi.ControllerGetCapabilitiesResponse, error) {
	out := &csi.ControllerGetCapabilitiesResponse{}
	for _, c := range []csi.ControllerServiceCapability_RPC_Type{
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME, csi.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		csi.ControllerServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER, csi.ControllerServiceCapability_RPC_CLONE_VOLUME,
		csi.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT, csi.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
	} {
		out.Capabilities = append(out.Capabilities, &csi.ControllerServiceCapability{
			Type: &csi.ControllerServiceCapability_Rpc{Rpc: &csi.ControllerServiceCapability_RPC{Type: c}}})
	}
	return out, nil
}
