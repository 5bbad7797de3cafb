package lab

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"roost/images/subprocess"
)

// medium is an ext4 file system that holds one disk of a container: its /var, or the file behind a data disk. Freezing
// it stalls the disk, and shutting it down fails it. Neither needs the device mapper.
type medium struct {
	dir  string // mount point
	size int64
}

// Requests of ioctl(2), from linux/fs.h and linux/ext4.h.
const (
	ioctlFreeze   = 0xc0045877 // FIFREEZE
	ioctlThaw     = 0xc0045878 // FITHAW
	ioctlShutdown = 0x8004587d // EXT4_IOC_SHUTDOWN; with the flags 0, it syncs first
)

var errNotMounted = errors.New("its file system is not mounted")

// media returns the media of the system disk and the data disks; none without [Spec].DiskFaults.
func (m *Machine) media() []medium {
	if m.Kind != Container || !m.DiskFaults {
		return nil
	}
	list := []medium{{m.statePath(), m.Disk}}
	for n, size := range m.Disks {
		list = append(list, medium{filepath.Dir(m.DataPath(n)), size + size/8 + 64<<20}) // with room for metadata
	}
	return list
}

func (m *Machine) eachMedium(do func(medium) error) (err error) {
	for _, d := range m.media() {
		err = errors.Join(err, do(d))
	}
	return err
}

func (c container) setDiskFault(n int, fault DiskFault) error {
	if !c.DiskFaults {
		return errors.New("its disks are on this computer's file system; create a lab with roost lab up --disk-faults")
	}
	d := c.media()[n]
	if err := d.thaw(); err != nil {
		return err
	}
	switch {
	case fault == DiskFails:
		return d.ioctl(ioctlShutdown)
	case fault == DiskStalls:
		return d.ioctl(ioctlFreeze)
	case !c.Running():
		return errors.Join(d.unmount(), d.mount())
	}
	if _, err := unix.Getxattr(d.dir, "user.roost", nil); errors.Is(err, unix.EIO) {
		return fmt.Errorf("the failed disk is in use; run roost lab power %s off first", c.Name)
	}
	return nil
}

func (d medium) image() string { return d.dir + ".ext4" }

// open opens the root of the medium. It never returns a directory of the computer's own file system, which a request
// would freeze or shut down instead.
func (d medium) open() (*os.File, error) {
	f, err := os.OpenFile(d.dir, os.O_RDONLY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, errors.Join(errNotMounted, err)
	}
	const loopMajor = 7
	var own, parent unix.Stat_t
	err = errors.Join(unix.Fstat(int(f.Fd()), &own), unix.Stat(filepath.Dir(d.dir), &parent))
	if err != nil || own.Dev == parent.Dev || unix.Major(own.Dev) != loopMajor {
		return nil, errors.Join(errNotMounted, err, f.Close())
	}
	return f, nil
}

func (d medium) ioctl(request uint) error {
	f, err := d.open()
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.IoctlSetPointerInt(int(f.Fd()), request, 0)
}

// thaw ends a stall, if there is one. A process that waits for the medium cannot exit before that.
func (d medium) thaw() error {
	if err := d.ioctl(ioctlThaw); !errors.Is(err, unix.EINVAL) && !errors.Is(err, errNotMounted) {
		return err
	}
	return nil
}

// mount creates and mounts the medium, unless that has been done.
func (d medium) mount() error {
	if f, err := d.open(); err == nil {
		return f.Close()
	}
	if !exists(d.image()) {
		mkfs := exec.Command("mkfs.ext4", "-q", "-E", "lazy_journal_init", d.image(), fmt.Sprint(d.size>>10, "k"))
		if err := subprocess.Run(mkfs); err != nil {
			return errors.Join(fmt.Errorf("cannot format %s with e2fsprogs: %v", d.image(), err),
				os.RemoveAll(d.image()))
		}
	}
	device, err := attachLoop(d.image(), "")
	if err != nil {
		return err
	}
	defer device.file.Close() // the mount keeps it attached
	if err = os.MkdirAll(d.dir, 0o755); err == nil {
		err = unix.Mount(device.file.Name(), d.dir, "ext4", 0, "noinit_itable")
	}
	if err != nil {
		return fmt.Errorf("cannot mount %s: %v", d.image(), err)
	}
	return nil
}

// unmount first shuts the medium down, because the mount namespaces of other containers keep copies of the mount.
func (d medium) unmount() error {
	if err := errors.Join(d.thaw(), d.ioctl(ioctlShutdown)); errors.Is(err, errNotMounted) {
		return nil
	} else if err != nil {
		return fmt.Errorf("cannot unmount %s: %v", d.dir, err)
	}
	return unix.Unmount(d.dir, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
}
