package volume

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/container-storage-interface/spec/lib/go/csi"

	"roost/appliance/component/volume/health"
	"roost/images/sleep"
)

// ServiceVolume is the volume of a service group's instance. The instance gets a subdirectory, without lost+found.
type ServiceVolume struct {
	ID    string // POOL/IMAGE
	Size  int64  // bytes, a multiple of 1 MiB
	Path  string // mount point
	Owner string // USER:GROUP of the subdirectory
}

// MountService creates or grows a volume, acquires its exclusive lock, and mounts it. It waits for Ceph until ctx ends.
func (d *Driver) MountService(ctx context.Context, v ServiceVolume) error {
	i, ok := parseID(v.ID)
	if !ok || v.Size < mib || v.Path == "" {
		return fmt.Errorf("cannot mount volume %q: want POOL/IMAGE, a size and a path", v.ID)
	}
	size, err := d.awaitImage(ctx, i, v.Size)
	if err != nil {
		return err
	}
	staging := health.ServiceDir + i.name
	options := &csi.VolumeCapability_MountVolume{MountFlags: []string{"nodev", "nosuid"}}
	device, err := d.stage(ctx, i, accessExclusive, staging, options)
	if err != nil {
		return err
	}
	if size < v.Size {
		err = d.Cluster.growAttached(ctx, mapped{i, device}, v.Size)
	}
	if err := cmp.Or(err, growFileSystem(device, defaultFileSystem, staging)); err != nil {
		d.Log.Warn("the volume keeps its size", "volume", v.ID, "error", err)
	}
	data := staging + "/data"
	if err := cmp.Or(os.MkdirAll(data, 0o750), call("chown", v.Owner, data), os.MkdirAll(v.Path, 0o755)); err != nil {
		return fmt.Errorf("cannot mount volume %s: %w", i, err)
	}
	if err := unmount(v.Path); err != nil { // of an earlier call
		return err
	}
	return bind(data, v.Path, false)
}

// awaitImage creates an image unless it exists, and returns its size. The pool and the user may not exist yet.
func (d *Driver) awaitImage(ctx context.Context, i image, size int64) (int64, error) {
	for {
		have, err := d.Cluster.size(ctx, i)
		if failed(err, syscall.ENOENT) {
			have = size
			err = d.Cluster.create(ctx, i, size)
		}
		if err == nil || !sleep.For(ctx, lockInterval) {
			return have, err
		}
		d.Log.Warn("waiting for Ceph", "volume", i.String(), "error", err)
	}
}

// UnmountService undoes MountService, or any part of it. If it succeeds, this host can no longer write to the volume.
func (d *Driver) UnmountService(ctx context.Context, v ServiceVolume) error {
	i, ok := parseID(v.ID)
	if !ok || v.Path == "" {
		return fmt.Errorf("cannot unmount volume %q: want POOL/IMAGE and a path", v.ID)
	}
	for _, point := range []string{v.Path, health.ServiceDir + i.name} {
		if err := unmount(point); err != nil {
			return err
		}
	}
	return d.detach(ctx, i)
}

// isOfService reports whether m, one of all mounts, belongs to the volume of a service group.
func (m *mount) isOfService(all []mount) bool {
	return slices.ContainsFunc(all, func(other mount) bool {
		return other.device == m.device && strings.HasPrefix(other.point, health.ServiceDir)
	})
}
