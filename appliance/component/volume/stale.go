package volume

import (
	"context"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// A volume is stale on a host if its client is blocklisted, or has died. It never recovers, because another host may
// have written since. Pods that have it keep getting errors, and the kubelet unmounts it as usual when they are
// deleted. Until then the kubelet considers it staged, so the driver must replace it before it gives it to a new pod.

// dropStale detaches a volume if it is stale, and otherwise returns its block device, if it has one. The mounts of pods
// remain: without them a restarted container would write to the host's disk.
func (d *Driver) dropStale(ctx context.Context, i image, staging string) (device string, err error) {
	staged, err := mountedAt(staging)
	if err == nil && !i.shared() {
		device, err = d.Cluster.device(ctx, i)
	}
	if err != nil {
		return "", err
	}
	var cause error
	switch {
	case device != "":
		cause = await(ctx, func() error { return readUncached(device) })
	case staged == nil:
	case i.shared() && staged.isOfSubvolume(i):
		cause = await(ctx, func() error { return statUncached(staged.point) })
	case !i.shared() && unix.Major(staged.device) == loopMajor:
		cause = errors.New("its export has ended")
	}
	if cause == nil || ctx.Err() != nil {
		return device, ctx.Err()
	}
	d.Log.Warn("replacing a stale volume", "volume", i.String(), "error", cause)
	if staged != nil {
		err = unmountLazily(staged.point)
	}
	if err == nil && device != "" {
		err = d.Cluster.detach(ctx, mapped{i, device}, true)
	}
	return "", err
}

// makeStaging creates the staging directory, also for a raw block volume.
func makeStaging(staging string) error {
	if wasStaged(staging) {
		return nil
	}
	return os.MkdirAll(staging, 0o750)
}

// wasStaged reports whether the kubelet considers a volume staged. It keeps the staging directory for that long.
func wasStaged(staging string) bool {
	if m, _ := mountedAt(staging); m != nil { // first, because a mount can be inaccessible
		return true
	}
	_, err := os.Lstat(staging)
	return err == nil
}

// loopMajor is the major number of loop devices.
const loopMajor = 7

// await runs f, which blocks for as long as Ceph is unreachable, and abandons it if ctx ends first.
func await(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// readUncached reads the first block of a device from Ceph. It returns only I/O errors: a failure of this process, such
// as a failed allocation, must not take a healthy volume from its pods.
func readUncached(device string) error {
	f, err := os.OpenFile(device, os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	block, err := unix.Mmap(-1, 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON) // aligned
	if err != nil {
		return nil
	}
	defer unix.Munmap(block)
	if _, err := f.ReadAt(block, 0); errors.Is(err, unix.EIO) {
		return err
	}
	return nil
}

// statUncached reads the attributes of a CephFS directory from the metadata server. It returns only the errors of a
// dead, blocklisted or evicted ceph-fuse. The kernel's client reconnects by itself (recover_session=clean).
func statUncached(point string) error {
	err := unix.Statx(unix.AT_FDCWD, point, unix.AT_STATX_FORCE_SYNC, unix.STATX_BASIC_STATS, &unix.Statx_t{})
	if errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ESHUTDOWN) || errors.Is(err, unix.EPERM) {
		return err
	}
	return nil
}
