package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/appliance/component/volume/local"
)

// Local is the CSI node service for the volumes of this host's pool. It has no controller service: the daemon
// provisions the volumes. All state is in the pool and in the kernel, so volumes stay mounted while it restarts.
type Local struct {
	Node, Host string // name of this host in Kubernetes, and its ID
	Pool       local.Pool
	Log        *slog.Logger

	csi.UnimplementedIdentityServer
	csi.UnimplementedNodeServer

	locks volumeLocks
}

// Serve is like [Driver.Serve].
func (l *Local) Serve(ctx context.Context, socket, registry string) error {
	return serveDriver(ctx, local.Driver, socket, registry, l.Log, func(server *grpc.Server) {
		csi.RegisterIdentityServer(server, l)
		csi.RegisterNodeServer(server, l)
	})
}

// GetPluginInfo returns the name of the driver.
func (l *Local) GetPluginInfo(context.Context, *csi.GetPluginInfoRequest) (*csi.GetPluginInfoResponse, error) {
	return &csi.GetPluginInfoResponse{Name: local.Driver, VendorVersion: "0"}, nil
}

// GetPluginCapabilities reports that a volume is accessible on one host only.
func (l *Local) GetPluginCapabilities(
	context.Context, *csi.GetPluginCapabilitiesRequest,
) (*csi.GetPluginCapabilitiesResponse, error) {
	pinned := &csi.PluginCapability_Service{Type: csi.PluginCapability_Service_VOLUME_ACCESSIBILITY_CONSTRAINTS}
	return &csi.GetPluginCapabilitiesResponse{
		Capabilities: []*csi.PluginCapability{{Type: &csi.PluginCapability_Service_{Service: pinned}}},
	}, nil
}

// Probe reports that the driver is running.
func (l *Local) Probe(context.Context, *csi.ProbeRequest) (*csi.ProbeResponse, error) {
	return &csi.ProbeResponse{}, nil
}

// NodeGetInfo returns the name and the topology of this host.
func (l *Local) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{
		NodeId: l.Node, AccessibleTopology: &csi.Topology{Segments: map[string]string{local.TopologyKey: l.Host}},
	}, nil
}

// NodeGetCapabilities lists what the node service supports.
func (l *Local) NodeGetCapabilities(
	context.Context, *csi.NodeGetCapabilitiesRequest,
) (*csi.NodeGetCapabilitiesResponse, error) {
	return nodeCapabilities(), nil
}

// locked validates the volume ID and the path of a request, and calls do with the volume locked.
func (l *Local) locked(id, path string, do func() error) error {
	if id == "" || path == "" {
		return status.Error(codes.InvalidArgument, "the request has no volume ID or no path")
	}
	release, err := l.locks.tryLock(id)
	if err != nil {
		return err
	}
	defer release()
	return toStatus(do())
}

// NodeStageVolume attaches a volume to a loop device, and mounts its file system for all pods of the host.
func (l *Local) NodeStageVolume(
	_ context.Context, r *csi.NodeStageVolumeRequest,
) (*csi.NodeStageVolumeResponse, error) {
	return &csi.NodeStageVolumeResponse{}, l.locked(r.GetVolumeId(), r.GetStagingTargetPath(), func() error {
		_, err := l.stage(r.GetVolumeId(), r.GetStagingTargetPath(), r.GetVolumeCapability())
		return err
	})
}

// stage returns the device of a volume. It changes nothing if the volume is staged.
func (l *Local) stage(id, point string, c *csi.VolumeCapability) (string, error) {
	if c.GetMount() == nil && c.GetBlock() == nil || point == "" {
		return "", status.Error(codes.InvalidArgument, "the request has no volume capability or no staging path")
	}
	if kind := c.GetMount().GetFsType(); kind != "" && kind != defaultFileSystem {
		return "", status.Errorf(codes.InvalidArgument, "file system %q is not supported; use ext4", kind)
	}
	v, err := l.Pool.Use(id, func(v local.Volume) error {
		if c.GetBlock() != nil {
			return nil
		}
		return formatExt4(v.Path, v.Size)
	})
	if errors.Is(err, fs.ErrNotExist) {
		return "", status.Errorf(codes.NotFound,
			"%v; run roost backup restore --all, or delete its claim to get an empty volume", err)
	} else if err != nil {
		return "", err
	}
	hold, err := l.Pool.Hold()
	if err != nil {
		return "", err
	}
	device := l.openDevice(id)
	if device == nil {
		device, err = attachLoop(v.Path, false)
		if err != nil {
			hold.Close()
			return "", fmt.Errorf("cannot attach volume %s: %w", id, err)
		}
		// Data is then cached once instead of twice. The kernel refuses this for a disk with 4 KiB sectors.
		_ = unix.IoctlSetInt(int(device.Fd()), unix.LOOP_SET_DIRECT_IO, 1)
	}
	hold.Close()
	defer device.Close()
	if c.GetBlock() != nil {
		return device.Name(), keepLoop(device)
	}
	return device.Name(), mountLocal(device.Name(), point, c.GetMount().GetMountFlags())
}

// openDevice opens the loop device of a volume, which keeps it attached. It returns nil if there is none.
func (l *Local) openDevice(id string) *os.File {
	path := resolveParent(filepath.Join(l.Pool.Dir, id))
	backs := func(loop string) bool {
		file, _ := os.ReadFile(loop + "/loop/backing_file") // missing for a free device
		return strings.TrimSuffix(strings.TrimSpace(string(file)), " (deleted)") == path
	}
	loops, _ := filepath.Glob("/sys/block/loop*") // the pattern is valid
	for _, loop := range loops {
		if !backs(loop) {
			continue
		}
		if device, err := os.Open("/dev/" + filepath.Base(loop)); err == nil && backs(loop) {
			return device
		} else if err == nil { // it was detached in the meantime
			device.Close()
		}
	}
	return nil
}

// keepLoop keeps the device of a raw volume attached until it is unstaged. No mount holds it open, and a pod's device
// node must never come to mean another volume.
func keepLoop(device *os.File) error {
	info, err := unix.IoctlLoopGetStatus64(int(device.Fd()))
	if err == nil && info.Flags&unix.LO_FLAGS_AUTOCLEAR != 0 {
		info.Flags &^= unix.LO_FLAGS_AUTOCLEAR
		copy(info.File_name[:], local.Driver) // a lab detaches these when a container loses its power
		err = unix.IoctlLoopSetStatus64(int(device.Fd()), info)
	}
	if err != nil {
		return fmt.Errorf("cannot keep %s attached: %w", device.Name(), err)
	}
	return nil
}

// mountLocal checks and mounts the file system of a device, unless it is mounted there.
func mountLocal(device, point string, options []string) error {
	number, err := deviceNumber(device)
	if err != nil {
		return err
	}
	if m, err := mountedAt(point); err != nil || m != nil && m.device == number {
		return err
	} else if m != nil {
		return fmt.Errorf("cannot mount a volume: %s of %s is mounted at %s", m.fsType, m.source, point)
	}
	// The device is busy if a pod that should have terminated still has it mounted, in any namespace.
	if exclusive, err := os.OpenFile(device, os.O_EXCL, 0); err == nil {
		exclusive.Close()
		if err := fsck(device, defaultFileSystem); err != nil {
			return err
		}
	}
	if err := os.MkdirAll(point, 0o750); err != nil {
		return fmt.Errorf("cannot mount a volume: %w", err)
	}
	if err := mountDevice(device, defaultFileSystem, point, false, slices.Clone(options)); err != nil {
		return err
	}
	_ = growFileSystem(device, defaultFileSystem, point) // that of a backup may be smaller; a read-only one remains so
	return nil
}

// NodeUnstageVolume undoes NodeStageVolume, also for a volume that was deleted.
func (l *Local) NodeUnstageVolume(
	_ context.Context, r *csi.NodeUnstageVolumeRequest,
) (*csi.NodeUnstageVolumeResponse, error) {
	return &csi.NodeUnstageVolumeResponse{}, l.locked(r.GetVolumeId(), r.GetStagingTargetPath(), func() error {
		if err := unmount(r.GetStagingTargetPath()); err != nil {
			return err
		}
		device := l.openDevice(r.GetVolumeId())
		if device == nil {
			return nil
		}
		defer device.Close()
		// The kernel detaches the device at its last close.
		return errors.Join(device.Sync(), unix.IoctlSetInt(int(device.Fd()), unix.LOOP_CLR_FD, 0))
	})
}

// NodePublishVolume mounts a volume for one pod.
func (l *Local) NodePublishVolume(
	_ context.Context, r *csi.NodePublishVolumeRequest,
) (*csi.NodePublishVolumeResponse, error) {
	return &csi.NodePublishVolumeResponse{}, l.locked(r.GetVolumeId(), r.GetTargetPath(), func() (err error) {
		c := r.GetVolumeCapability()
		p := publication{
			staging: r.GetStagingTargetPath(), target: r.GetTargetPath(), block: c.GetBlock() != nil,
			readOnly: r.GetReadonly(),
			single:   c.GetAccessMode().GetMode() == csi.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER,
		}
		p.device, err = l.stage(r.GetVolumeId(), p.staging, c)
		if err != nil {
			return err
		}
		p.number, err = deviceNumber(p.device)
		if err != nil {
			return err
		}
		return p.publish()
	})
}

// NodeUnpublishVolume undoes NodePublishVolume.
func (l *Local) NodeUnpublishVolume(
	_ context.Context, r *csi.NodeUnpublishVolumeRequest,
) (*csi.NodeUnpublishVolumeResponse, error) {
	return &csi.NodeUnpublishVolumeResponse{}, l.locked(r.GetVolumeId(), r.GetTargetPath(), func() error {
		return removeMountPoint(r.GetTargetPath())
	})
}

// findMount returns the device of a volume and its mount at a path.
func (l *Local) findMount(id, point string) (string, *mount, error) {
	if id == "" || point == "" {
		return "", nil, status.Error(codes.InvalidArgument, "the request has no volume ID or no path")
	}
	if device := l.openDevice(id); device != nil {
		defer device.Close()
		number, err := deviceNumber(device.Name())
		if err != nil {
			return "", nil, toStatus(err)
		}
		if m, err := mountedAt(point); err != nil || m != nil && m.isOfDevice(device.Name(), number) {
			return device.Name(), m, toStatus(err)
		}
	}
	return "", nil, status.Errorf(codes.NotFound, "volume %s is not mounted at %s", id, point)
}

// NodeExpandVolume grows the device and the file system of a volume. The daemon has usually grown its file before.
func (l *Local) NodeExpandVolume(
	_ context.Context, r *csi.NodeExpandVolumeRequest,
) (*csi.NodeExpandVolumeResponse, error) {
	out := &csi.NodeExpandVolumeResponse{}
	return out, l.locked(r.GetVolumeId(), r.GetVolumePath(), func() error {
		device, m, err := l.findMount(r.GetVolumeId(), r.GetVolumePath())
		if err != nil {
			return err
		}
		if err := l.Pool.Grow(r.GetVolumeId(), r.GetCapacityRange().GetRequiredBytes()); err != nil {
			return err
		}
		if err := refreshLoop(device); err != nil {
			return fmt.Errorf("cannot grow %s: %w", device, err)
		}
		out.CapacityBytes, err = deviceSize(device)
		if err != nil || m.isDeviceNode() {
			return err
		}
		return growFileSystem(device, m.fsType, m.point)
	})
}

// NodeGetVolumeStats reports the usage of a volume.
func (l *Local) NodeGetVolumeStats(
	_ context.Context, r *csi.NodeGetVolumeStatsRequest,
) (*csi.NodeGetVolumeStatsResponse, error) {
	device, m, err := l.findMount(r.GetVolumeId(), r.GetVolumePath())
	if err != nil {
		return nil, err
	}
	return volumeStats(device, m)
}
