package volume

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"roost/images/subprocess"
)

// mount is an entry of the mount table (proc_pid_mountinfo(5)).
type mount struct {
	device uint64 // device number of the file system
	root   string // mounted subtree of the file system
	point  string
	fsType string
	source string

	forcedReadOnly bool // made read-only by the kernel
}

// mounts lists the mounts of this process's mount namespace, oldest first.
func mounts() ([]mount, error) {
	infos, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, fmt.Errorf("cannot list mounts: %w", err)
	}
	list := make([]mount, len(infos))
	for i, info := range infos {
		list[i] = newMount(info)
	}
	return list, nil
}

func newMount(info *mountinfo.Info) mount {
	return mount{
		device: unix.Mkdev(uint32(info.Major), uint32(info.Minor)),
		root:   info.Root, point: info.Mountpoint, fsType: info.FSType, source: info.Source,
		forcedReadOnly: strings.Contains(info.VFSOptions, "emergency_ro") ||
			strings.HasPrefix(info.VFSOptions, "ro") && strings.HasPrefix(info.Options, "rw"),
	}
}

// mountedAt returns the topmost mount at a path. It does not access the path, which would hang on a dead file system.
func mountedAt(point string) (*mount, error) {
	list, err := mounts()
	if err != nil {
		return nil, err
	}
	point = resolveParent(point)
	for i := len(list) - 1; i >= 0; i-- {
		if list[i].point == point {
			return &list[i], nil
		}
	}
	return nil, nil
}

// resolveParent resolves symbolic links in a path, except in its last element.
func resolveParent(path string) string {
	path = filepath.Clean(path)
	if dir, err := filepath.EvalSymlinks(filepath.Dir(path)); err == nil {
		return filepath.Join(dir, filepath.Base(path))
	}
	return path
}

// deviceNumber returns the number of a block device.
func deviceNumber(path string) (uint64, error) {
	var s unix.Stat_t
	if err := unix.Stat(path, &s); err != nil {
		return 0, fmt.Errorf("cannot use device %s: %w", path, err)
	}
	if s.Mode&unix.S_IFMT != unix.S_IFBLK {
		return 0, fmt.Errorf("cannot use device %s: it is not a block device", path)
	}
	return s.Rdev, nil
}

// isDeviceNode reports whether a mount of a volume is that of a raw block device. In a container /dev is a tmpfs.
func (m *mount) isDeviceNode() bool {
	return m.fsType == "devtmpfs" || m.fsType == "tmpfs" && m.root != "/"
}

// isOfDevice reports whether m mounts the file system or the device node of a block device.
func (m *mount) isOfDevice(device string, number uint64) bool {
	return m.device == number || m.isDeviceNode() && m.root == strings.TrimPrefix(device, "/dev")
}

// mountDevice mounts a file system.
func mountDevice(device, fsType, point string, readOnly bool, options []string) error {
	if readOnly {
		options = append(options, "ro")
	}
	if fsType == "xfs" {
		options = append(options, "nouuid") // a pod may still have a stale mount of the same file system
	} else {
		options = append([]string{"errors=remount-ro"}, options...) // first, so that a storage class can override it
	}
	return call("mount", "-t", fsType, "-o", strings.Join(options, ","), device, point)
}

// bind bind-mounts a directory or a device node at another path.
func bind(from, to string, readOnly bool) error {
	if err := unix.Mount(from, to, "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("cannot mount %s at %s: %w", from, to, err)
	}
	if !readOnly {
		return nil
	}
	if err := unix.Mount("", to, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, ""); err != nil {
		return errors.Join(fmt.Errorf("cannot mount %s read-only: %w", to, err), unmount(to))
	}
	return nil
}

// unmount removes all mounts at a path.
func unmount(point string) error {
	for {
		m, err := mountedAt(point)
		if err != nil || m == nil {
			return err
		}
		if err := unix.Unmount(m.point, unix.UMOUNT_NOFOLLOW); err != nil {
			return fmt.Errorf("cannot unmount %s: %w", point, err)
		}
	}
}

// unmountLazily removes the topmost mount at a path, even if it is in use.
func unmountLazily(point string) error {
	if err := unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil {
		return fmt.Errorf("cannot unmount %s: %w", point, err)
	}
	return nil
}

// removeMountPoint unmounts a path and removes it.
func removeMountPoint(point string) error {
	if err := unmount(point); err != nil {
		return err
	}
	if err := os.Remove(point); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("cannot unmount: %w", err)
	}
	return nil
}

// call runs a program and includes its output in the error.
func call(program string, args ...string) error {
	if err := subprocess.Run(exec.Command(program, args...)); err != nil {
		return fmt.Errorf("cannot %s %s: %w", program, args[len(args)-1], err)
	}
	return nil
}
