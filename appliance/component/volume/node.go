package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/appliance/component/volume/health"
)

// NodeStageVolume attaches a volume to this host as a block device and mounts its file system for all pods of the
// host.
func (d *Driver) NodeStageVolume(
	ctx context.Context, r *csi.NodeStageVolumeRequest,
) (*csi.NodeStageVolumeResponse, error) {
	image, mode, release, err := d.acquireFor(r.GetVolumeCapability(), r.GetVolumeId(), r.GetStagingTargetPath())
	if err != nil {
		return nil, err
	}
	defer release()
	_, err = d.stage(ctx, image, mode, r.GetStagingTargetPath(), r.GetVolumeCapability().GetMount())
	if failed(err, syscall.ENOENT) {
		return nil, status.Errorf(codes.NotFound, "volume %s does not exist: %v", image, err)
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return &csi.NodeStageVolumeResponse{}, nil
}

// stage attaches a volume if it is not attached or stale, and mounts it unless desired is nil. It returns the volume's
// block device; a shared volume has none.
func (d *Driver) stage(
	ctx context.Context, i image, mode access, point string, desired *csi.VolumeCapability_MountVolume,
) (string, error) {
	lock, err := d.excludeRepair(i)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	device, err := d.dropStale(ctx, i, point)
	if err == nil && i.shared() {
		return "", d.stageShared(ctx, i, point, desired.GetMountFlags())
	}
	if err == nil && desired != nil {
		device, err = d.prepareClone(ctx, mapped{i, device}, point, desired.GetFsType())
	}
	if err == nil && device == "" {
		device, err = d.attach(ctx, i, mode)
	}
	if err == nil {
		err = makeStaging(point)
	}
	if err != nil || desired == nil {
		return device, err
	}
	if err := dropAborted(i, point); err != nil {
		return "", err
	}
	if err = d.mount(ctx, mapped{i, device}, point, mode, desired); err == nil {
		d.Health.Clear(i.String(), health.Damaged)
	}
	if err != nil && ctx.Err() == nil {
		// The kubelet does not unstage after a final error, so the lock would stay here. A device in use stays anyway.
		_ = d.Cluster.detach(ctx, mapped{i, device}, false)
	}
	return device, err
}

// attach maps an image to a block device. For exclusive access it first waits until no other client has the lock.
func (d *Driver) attach(ctx context.Context, i image, mode access) (string, error) {
	var err error
	switch mode {
	case accessExclusive:
		if err = d.awaitUnlocked(ctx, i); err == nil {
			err = d.Cluster.dropObjectMap(ctx, i)
		}
	case accessShared:
		_, err = d.breakAbandoned(ctx, i)
	}
	device := ""
	if err == nil {
		device, err = d.Cluster.attach(ctx, i, mode)
	}
	if failed(err, syscall.EBUSY) || failed(err, syscall.EROFS) || failed(err, syscall.ETIMEDOUT) {
		return "", status.Errorf(codes.FailedPrecondition, "volume %s is in use on another host: %v", i, err)
	}
	return device, err
}

// mount mounts a volume's file system, and creates it in a new volume.
func (d *Driver) mount(
	ctx context.Context, volume mapped, point string, mode access, desired *csi.VolumeCapability_MountVolume,
) error {
	i := volume.image
	device := volume.device
	list, err := mounts()
	if err != nil {
		return err
	}
	number, err := deviceNumber(device)
	if err != nil {
		return err
	}
	mounted := false
	at := resolveParent(point)
	for _, m := range list {
		switch {
		case m.device == number && m.point == at:
			return nil
		case m.device == number:
			mounted = true // in a pod that should have terminated
		case m.point == at:
			return fmt.Errorf("cannot mount volume %s: %s of %s is mounted at %s", i, m.fsType, m.source, point)
		}
	}
	kind := desired.GetFsType()
	if kind == "" {
		kind = defaultFileSystem
	}
	if mode == accessExclusive && !mounted {
		if err := d.Cluster.ensureFileSystem(ctx, i, device, kind); err != nil {
			return err
		}
		if err := fsck(device, kind); err != nil {
			return d.reportDamage(volume, err)
		}
	}
	return d.reportDamage(volume, mountDevice(device, kind, point, mode == accessReadOnly, desired.GetMountFlags()))
}

// NodeUnstageVolume undoes NodeStageVolume.
func (d *Driver) NodeUnstageVolume(
	ctx context.Context, r *csi.NodeUnstageVolumeRequest,
) (*csi.NodeUnstageVolumeResponse, error) {
	image, release, err := d.acquire(r.GetVolumeId(), r.GetStagingTargetPath())
	if err != nil {
		return nil, err
	}
	defer release()
	if err := unmount(r.GetStagingTargetPath()); err != nil {
		return nil, toStatus(err)
	}
	if image.shared() {
		return &csi.NodeUnstageVolumeResponse{}, nil
	}
	if err := d.detach(ctx, image); err != nil {
		return nil, toStatus(err)
	}
	return &csi.NodeUnstageVolumeResponse{}, nil
}

// NodePublishVolume mounts a staged volume for one pod.
func (d *Driver) NodePublishVolume(
	ctx context.Context, r *csi.NodePublishVolumeRequest,
) (*csi.NodePublishVolumeResponse, error) {
	image, mode, release, err := d.acquireFor(r.GetVolumeCapability(), r.GetVolumeId(), r.GetTargetPath())
	if err != nil {
		return nil, err
	}
	defer release()
	staging := r.GetStagingTargetPath()
	if !wasStaged(staging) {
		return nil, status.Errorf(codes.FailedPrecondition, "volume %s is not staged on this host", image)
	}
	if err := d.guard(ctx, r.GetTargetPath()); err != nil {
		return nil, err
	}
	device, err := d.stage(ctx, image, mode, staging, r.GetVolumeCapability().GetMount()) // it may be stale by now
	if err != nil {
		return nil, toStatus(err)
	}
	number, err := stagedNumber(device, staging)
	if err != nil {
		return nil, toStatus(err)
	}
	p := publication{device: device, number: number, staging: staging, target: r.GetTargetPath(),
		block: r.GetVolumeCapability().GetBlock() != nil, readOnly: r.GetReadonly() || mode == accessReadOnly,
		single: r.GetVolumeCapability().GetAccessMode().
			GetMode() == csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER}
	if err := p.publish(); err != nil {
		return nil, toStatus(err)
	}
	return &csi.NodePublishVolumeResponse{}, nil
}

// stagedNumber returns the device number of a staged volume: that of its block device, or of its CephFS mount.
func stagedNumber(device, staging string) (uint64, error) {
	if device != "" {
		return deviceNumber(device)
	}
	m, err := mountedAt(staging)
	if m == nil {
		return 0, cmp.Or(err, fmt.Errorf("no file system is mounted at %s", staging))
	}
	return m.device, nil
}

// publication is a request to bind-mount a staged volume for a pod.
type publication struct {
	device          string
	number          uint64
	staging, target string
	block, readOnly bool
	single          bool // ReadWriteOncePod
}

func (p *publication) publish() error {
	list, err := mounts()
	if err != nil {
		return err
	}
	staging := resolveParent(p.staging)
	target := resolveParent(p.target)
	staged := p.block
	stale := false
	for _, m := range list {
		switch {
		case !m.isOfDevice(p.device, p.number):
			stale = stale || m.point == target
		case m.point == target:
			return nil
		case m.point == staging:
			staged = true
		case p.single:
			return status.Errorf(codes.FailedPrecondition,
				"the volume is for a single pod (ReadWriteOncePod), and another one uses it at %s", m.point)
		}
	}
	if !staged {
		return status.Errorf(codes.FailedPrecondition, "no file system is mounted at %s", staging)
	}
	if stale { // the pod's containers get the new mount when they restart
		if err := unmountLazily(target); err != nil {
			return err
		}
	}
	from := p.staging
	if p.block {
		from = p.device
		if err := os.MkdirAll(filepath.Dir(p.target), 0o750); err != nil {
			return fmt.Errorf("cannot publish a volume: %w", err)
		}
		f, err := os.OpenFile(p.target, os.O_CREATE, 0o640)
		if err != nil {
			return fmt.Errorf("cannot publish a volume: %w", err)
		}
		f.Close()
	} else if err := os.MkdirAll(p.target, 0o750); err != nil {
		return fmt.Errorf("cannot publish a volume: %w", err)
	}
	return bind(from, p.target, p.readOnly)
}

// NodeUnpublishVolume undoes NodePublishVolume.
func (d *Driver) NodeUnpublishVolume(
	_ context.Context, r *csi.NodeUnpublishVolumeRequest,
) (*csi.NodeUnpublishVolumeResponse, error) {
	image, release, err := d.acquire(r.GetVolumeId(), r.GetTargetPath())
	if err != nil {
		return nil, err
	}
	defer release()
	if err := removeMountPoint(r.GetTargetPath()); err != nil {
		return nil, toStatus(err)
	}
	d.Health.Clear(image.String(), health.Failed)
	if remaining, err := mounts(); err == nil {
		d.unguard(r.GetTargetPath(), remaining)
	}
	return &csi.NodeUnpublishVolumeResponse{}, nil
}

// findMount returns the device of a volume and its mount at a path of this host.
func (d *Driver) findMount(ctx context.Context, i image, point string) (device string, m *mount, err error) {
	if i.shared() {
		m, err = mountedAt(point)
		if err != nil {
			return "", nil, toStatus(err)
		}
		if m == nil || !m.isOfSubvolume(i) {
			return "", nil, status.Errorf(codes.NotFound, "volume %s is not mounted at %s", i, point)
		}
		return "", m, nil
	}
	device, err = d.Cluster.device(ctx, i)
	if err != nil {
		return "", nil, toStatus(err)
	}
	if device == "" {
		return "", nil, status.Errorf(codes.NotFound, "volume %s is not attached to this host", i)
	}
	number, err := deviceNumber(device)
	if err == nil {
		m, err = mountedAt(point)
	}
	if err != nil {
		return "", nil, toStatus(err)
	}
	if m == nil || !m.isOfDevice(device, number) {
		return "", nil, status.Errorf(codes.NotFound, "volume %s is not mounted at %s", i, point)
	}
	return device, m, nil
}

// NodeExpandVolume grows an image, its device and its file system.
func (d *Driver) NodeExpandVolume(
	ctx context.Context, r *csi.NodeExpandVolumeRequest,
) (*csi.NodeExpandVolumeResponse, error) {
	image, release, err := d.acquire(r.GetVolumeId(), r.GetVolumePath())
	if err != nil {
		return nil, err
	}
	defer release()
	device, m, err := d.findMount(ctx, image, r.GetVolumePath())
	if err != nil {
		return nil, err
	}
	if image.shared() { // its quota is its size
		return &csi.NodeExpandVolumeResponse{}, nil
	}
	var size int64
	if r.GetCapacityRange().GetRequiredBytes() > 0 {
		size, err = requestedSize(r.GetCapacityRange())
		if err != nil {
			return nil, err
		}
	}
	if err = d.Cluster.growAttached(ctx, mapped{image, device}, size); err == nil {
		size, err = deviceSize(device)
	}
	if err == nil && size < r.GetCapacityRange().GetRequiredBytes() {
		err = errors.New("the block device does not have the new size yet")
	}
	if err == nil && !m.isDeviceNode() {
		err = growFileSystem(device, m.fsType, m.point)
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return &csi.NodeExpandVolumeResponse{CapacityBytes: size}, nil
}

// NodeGetVolumeStats reports the usage of a volume.
func (d *Driver) NodeGetVolumeStats(
	ctx context.Context, r *csi.NodeGetVolumeStatsRequest,
) (*csi.NodeGetVolumeStatsResponse, error) {
	if r.GetVolumeId() == "" || r.GetVolumePath() == "" {
		return nil, status.Error(codes.InvalidArgument, "the request has no volume ID or no path")
	}
	image, ok := parseID(r.GetVolumeId())
	if !ok {
		return nil, status.Errorf(codes.NotFound, "volume %s does not exist", r.GetVolumeId())
	}
	device, m, err := d.findMount(ctx, image, r.GetVolumePath())
	if err == nil || status.Code(err) == codes.NotFound {
		d.check(ctx, mapped{image, device}, r.GetVolumePath())
	}
	if err != nil {
		return nil, err
	}
	return volumeStats(device, m)
}

// volumeStats returns the usage of a mounted volume. A shared volume has no device.
func volumeStats(device string, m *mount) (*csi.NodeGetVolumeStatsResponse, error) {
	if m.isDeviceNode() {
		size, err := deviceSize(device)
		if err != nil {
			return nil, toStatus(err)
		}
		return &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{{Unit: csi.VolumeUsage_BYTES, Total: size}}},
			nil
	}
	s, err := usage(m.point)
	if err != nil {
		return nil, toStatus(err)
	}
	block := s.Bsize
	out := &csi.NodeGetVolumeStatsResponse{Usage: []*csi.VolumeUsage{
		{
			Unit: csi.VolumeUsage_BYTES, Total: int64(s.Blocks) * block, Available: int64(s.Bavail) * block,
			Used: int64(s.Blocks-s.Bfree) * block,
		},
	}}
	if device != "" { // subvolumes have no inode limit
		out.Usage = append(out.Usage,
			&csi.VolumeUsage{Unit: csi.VolumeUsage_INODES, Total: int64(s.Files), Available: int64(s.Ffree),
				Used: int64(s.Files - s.Ffree)})
	}
	return out, nil
}

// NodeGetInfo returns the name of this host. There is no topology: every host can access every volume.
func (d *Driver) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: d.Node}, nil
}

// NodeGetCapabilities lists what the node service supports.
func (d *Driver) NodeGetCapabilities(
	context.Context, *csi.NodeGetCapabilitiesRequest,
) (*csi.NodeGetCapabilitiesResponse, error) {
	return nodeCapabilities(), nil
}

func nodeCapabilities() *csi.NodeGetCapabilitiesResponse {
	out := &csi.NodeGetCapabilitiesResponse{}
	for _, c := range []csi.NodeServiceCapability_RPC_Type{
		csi.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME, csi.NodeServiceCapability_RPC_EXPAND_VOLUME,
		csi.NodeServiceCapability_RPC_GET_VOLUME_STATS, csi.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
	} {
		out.Capabilities = append(out.Capabilities, &csi.NodeServiceCapability{
			Type: &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: c}}})
	}
	return out
}
