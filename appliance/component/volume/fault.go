package volume

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/appliance/component/volume/health"
)

// checkTimeout is how long the check of a volume may delay its statistics.
const checkTimeout = 2 * time.Second

func (d *Driver) report(i image, kind health.Kind, cause string) {
	fault := health.Fault{Volume: i.String(), Kind: kind, Cause: cause, Time: time.Now()}
	if err := d.Health.Report(fault); err != nil {
		d.Log.Warn("cannot report the fault of a volume", "volume", i.String(), "error", err)
	}
}

// reportDamage reports a file system that fsck or the kernel has rejected. It returns other results unchanged.
func (d *Driver) reportDamage(volume mapped, cause error) error {
	if !isDamage(cause) || readUncached(volume.device) != nil {
		return cause
	}
	d.report(volume.image, health.Damaged, "its file system is damaged")
	return status.Errorf(codes.Internal, "volume %s is damaged; run roost volume repair %[1]s: %v", volume.image, cause)
}

// check reports a volume that returns errors to the pod that has it at point.
func (d *Driver) check(ctx context.Context, volume mapped, point string) {
	release, err := d.locks.tryLock("check " + point)
	if err != nil {
		return // the last check is waiting for Ceph
	}
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	_ = await(limited, func() error { // a slow volume has not failed
		defer release()
		if cause := diagnose(volume, point); cause != "" {
			d.report(volume.image, health.Failed, cause)
		}
		return nil
	})
}

// diagnose returns why a mount fails, or "". The volume has no device if the mount is that of an earlier one.
func diagnose(volume mapped, point string) string {
	switch m, _ := mountedAt(point); {
	case m == nil:
	case volume.shared() && statUncached(point) != nil,
		!volume.shared() && (volume.device == "" || readUncached(volume.device) != nil):
		return "its Ceph client is blocklisted or has ended"
	case m.isAborted():
		return "the kernel has stopped its file system after an error"
	}
	return ""
}

// isAborted reports whether the kernel has stopped a file system after an error. Older kernels make ext4 read-only,
// and newer ones add an option. XFS, and ext4 in Linux 6.12, only fail requests.
func (m *mount) isAborted() bool {
	if m.fsType != "ext4" && m.fsType != "xfs" {
		return false
	}
	_, err := unix.Getxattr(m.point, "user.roost", nil)
	return m.forcedReadOnly || errors.Is(err, unix.EIO)
}

// dropAborted unmounts an aborted file system, so that it is checked before the next pod gets it. The kubelet does not
// unstage a volume if the replacement of its pod is on the same host.
func dropAborted(i image, staging string) error {
	staged, err := mountedAt(staging)
	if staged == nil || !staged.isAborted() {
		return err
	}
	list, err := mounts()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(list, func(m mount) bool { return m.device == staged.device && m.point != staged.point }) {
		return status.Errorf(codes.FailedPrecondition,
			"the kernel has stopped the file system of volume %s after an error; delete the pods that still use it", i)
	}
	return unmount(staging)
}
