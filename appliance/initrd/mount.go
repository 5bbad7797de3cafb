package main

import (
	"fmt"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"roost/updater/boot"
)

const sysroot = "/sysroot"

// mountEarly mounts the kernel's file systems. /run survives into the booted system.
func mountEarly() error {
	mounts := []struct {
		source, target, kind string
		flags                uintptr
		data                 string
	}{
		{"proc", "/proc", "proc", unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC, ""},
		{"sysfs", "/sys", "sysfs", unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC, ""},
		{"devtmpfs", "/dev", "devtmpfs", unix.MS_NOSUID, "mode=0755"},
		{"tmpfs", "/run", "tmpfs", unix.MS_NOSUID | unix.MS_NODEV, "mode=0755,size=80%"},
	}
	for _, m := range mounts {
		if err := os.MkdirAll(m.target, 0o755); err != nil {
			return fmt.Errorf("cannot make mount point: %v", err)
		}
		err := unix.Mount(m.source, m.target, m.kind, m.flags, m.data)
		if err != nil && err != unix.EBUSY {
			return fmt.Errorf("cannot mount %s on %s: %v", m.kind, m.target, err)
		}
	}
	for _, dir := range []string{sysroot, "/run/roost"} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("cannot make %s: %v", dir, err)
		}
	}
	return nil
}

// mountOptional mounts the kernel's file systems for which systemd would start two programs each, with the options
// of its units. It leaves to systemd what fails, and what the image masks or configures.
func mountOptional(root string) {
	for _, m := range []struct {
		unit, target, kind string
		flags              uintptr
	}{
		{"dev-hugepages.mount", "/dev/hugepages", "hugetlbfs", 0},
		{"dev-mqueue.mount", "/dev/mqueue", "mqueue", unix.MS_NOEXEC},
		{"sys-kernel-debug.mount", "/sys/kernel/debug", "debugfs", unix.MS_NOEXEC},
		{"sys-kernel-tracing.mount", "/sys/kernel/tracing", "tracefs", unix.MS_NOEXEC},
	} {
		if startsUnchanged(root, m.unit) && os.MkdirAll(root+m.target, 0o755) == nil {
			_ = unix.Mount(m.kind, root+m.target, m.kind, unix.MS_NOSUID|unix.MS_NODEV|m.flags, "")
		}
	}
}

// startsUnchanged reports whether the image starts a unit of systemd's early boot, without a mask or a drop-in.
func startsUnchanged(root, unit string) bool {
	exists := func(path string) bool { _, err := os.Lstat(root + path); return err == nil }
	const vendor, local = "/usr/lib/systemd/system/", "/etc/systemd/system/"
	return exists(vendor+"sysinit.target.wants/"+unit) &&
		!exists(local+unit) && !exists(local+unit+".d") && !exists(vendor+unit+".d")
}

// mountVariables makes EFI variables readable; their file system is a module in Debian's kernels. Without EFI there are
// none, and every reader of them treats that as absent.
func mountVariables() error {
	err := unix.Mount("efivarfs", boot.EFIVars, "efivarfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	if err != nil && !isAbsent(err) {
		return fmt.Errorf("cannot mount the EFI variables: %v", err)
	}
	return nil
}

func isAbsent(err error) bool {
	return err == unix.ENODEV || err == unix.ENOENT || err == unix.EOPNOTSUPP || err == unix.EBUSY
}

// reboot restarts the machine and does not return.
func reboot() {
	syscall.Sync()
	for {
		// An error leaves nothing better to do than to try again; panic= on the command line covers a dead init.
		if err := unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART); err != nil {
			os.Exit(1)
		}
	}
}
