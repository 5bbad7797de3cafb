package volume

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"roost/images/sleep"
)

// FUSE attaches volumes with Ceph's user-space clients, one process for each volume.
type FUSE struct {
	// Dir has a record for each exported image. The export's process keeps it locked, so an unlocked one is obsolete.
	Dir string
	// Export is the command that calls [Cluster.Export]. The volume ID and the access mode are appended.
	Export []string
	// Scope runs each client in a systemd scope, so that it outlives the driver and stops after [Releaser.Release].
	Scope bool
}

// HasKernelClient reports whether this host can map images with the kernel's rbd driver. A container cannot, even if
// its kernel has the driver.
func HasKernelClient() bool { return unix.Access("/sys/bus/rbd/add", unix.W_OK) == nil }

// command returns the command that runs the client of a volume.
func (f *FUSE) command(ctx context.Context, i image, argv ...string) *exec.Cmd {
	if f.Scope {
		argv = append([]string{"systemd-run", "--scope", "--quiet", "--collect", "--description=Volume " + i.String(),
			"--property=Before=volumes.service", "--property=After=network.target", "--property=TimeoutStopSec=10",
			"--"}, argv...)
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

func (f *FUSE) recordPath(i image) string { return filepath.Join(f.Dir, i.pool+"@"+i.name) }

// lockRecord creates the empty record of an export, and locks it for the life of this process.
func (f *FUSE) lockRecord(i image) (*os.File, error) {
	if err := os.MkdirAll(f.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("cannot export volume %s: %w", i, err)
	}
	record, err := os.OpenFile(f.recordPath(i), os.O_CREATE|os.O_RDWR, 0o600)
	if err == nil {
		err = unix.FcntlFlock(record.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_WRLCK})
	}
	if errors.Is(err, unix.EAGAIN) {
		return nil, fmt.Errorf("cannot export volume %s: another process exports it", i)
	}
	if err == nil {
		err = record.Truncate(0)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot export volume %s: %w", i, err)
	}
	return record, nil
}

// exporter returns the process that has locked a record, or 0.
func exporter(record *os.File) int {
	lock := unix.Flock_t{Type: unix.F_WRLCK}
	if unix.FcntlFlock(record.Fd(), unix.F_GETLK, &lock) != nil || lock.Type == unix.F_UNLCK {
		return 0
	}
	return int(lock.Pid)
}

// devices lists the running exports.
func (f *FUSE) devices() (list []mapped, err error) {
	entries, err := os.ReadDir(f.Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("cannot list block devices: %w", err)
	}
	for _, entry := range entries {
		record, err := os.Open(filepath.Join(f.Dir, entry.Name()))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("cannot list block devices: %w", err)
		}
		running := exporter(record) > 0 // first: a new export locks the record, then empties it
		device, err := io.ReadAll(record)
		record.Close()
		if err != nil {
			return nil, fmt.Errorf("cannot list block devices: %w", err)
		}
		if pool, name, _ := strings.Cut(entry.Name(), "@"); running && len(device) > 0 {
			list = append(list, mapped{image{pool, name}, string(device)})
		}
	}
	return list, nil
}

// attach starts the export of an image, and returns its device.
func (f *FUSE) attach(ctx context.Context, i image, mode access) (string, error) {
	starting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	keep := context.AfterFunc(ctx, cancel)
	cmd := f.command(starting, i, append(slices.Clone(f.Export), i.String(), mode.String())...)
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		keep()
		return "", fmt.Errorf("cannot attach volume %s: %w", i, err)
	}
	line, _ := bufio.NewReader(out).ReadString('\n') // without a line, the exit status has the reason
	line = strings.TrimSpace(line)
	if strings.HasPrefix(line, "/dev/") && keep() {
		go cmd.Wait() // reaps the export if it ends before the driver
		return line, nil
	}
	_ = cmd.Wait() // ProcessState has the result
	if !keep() {
		return "", fmt.Errorf("cannot attach volume %s: %w", i, ctx.Err())
	}
	return "", &failure{program: "volumed", verb: "attach " + i.String(),
		errno: syscall.Errno(cmd.ProcessState.ExitCode()), stderr: line}
}

// exitTimeout is how long an export may take to flush its device and release the image's lock.
const exitTimeout = 15 * time.Second

// detach ends an export and waits for it. With force, the export ends once its device is no longer in use.
func (f *FUSE) detach(ctx context.Context, m mapped, force bool) error {
	record, err := os.Open(f.recordPath(m.image))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot detach volume %s: %w", m.image, err)
	}
	defer record.Close()
	done := func() bool { return exporter(record) == 0 }
	if force {
		done = func() bool { return exporter(record) == 0 || isRemoved(record) }
	} else {
		probe, err := os.OpenFile(m.device, os.O_RDONLY|unix.O_EXCL, 0) // EBUSY while it is mounted
		if err != nil {
			return fmt.Errorf("cannot detach volume %s: %w", m.image, err)
		}
		probe.Close()
	}
	if pid := exporter(record); pid > 0 {
		_ = syscall.Kill(pid, syscall.SIGTERM) // it may have exited
	}
	ctx, cancel := context.WithTimeout(ctx, exitTimeout)
	defer cancel()
	for !done() {
		if !sleep.For(ctx, 20*time.Millisecond) {
			return fmt.Errorf("cannot detach volume %s: %s is open, or Ceph does not respond: %w", m.image, m.device,
				ctx.Err())
		}
	}
	return nil
}

// kill kills all exports with their servers. Data that they have not written is lost, as in a power cut.
func (f *FUSE) kill() {
	entries, _ := os.ReadDir(f.Dir) // without the directory there is no export
	for _, entry := range entries {
		if record, err := os.Open(filepath.Join(f.Dir, entry.Name())); err == nil {
			if pid := exporter(record); pid > 1 {
				_ = syscall.Kill(-pid, syscall.SIGKILL) // it may have exited
			}
			record.Close()
		}
	}
}

func isRemoved(f *os.File) bool {
	var s unix.Stat_t
	return unix.Fstat(int(f.Fd()), &s) == nil && s.Nlink == 0
}

// cephFUSE returns the command that mounts a directory of CephFS with ceph-fuse.
func (c *Cluster) cephFUSE(ctx context.Context, i image, path, point string, options []string) (*exec.Cmd, error) {
	if _, err := exec.LookPath("ceph-fuse"); err != nil {
		return nil, fmt.Errorf("cannot mount volume %s: this host has no kernel client for Ceph, and its release has "+
			"no ceph-fuse; update the recipe's lock, build a release and install it", i)
	}
	// Only the kernel supports recover_session. The source identifies the volume in the mount table.
	options = slices.DeleteFunc(slices.Clone(options),
		func(o string) bool { return strings.HasPrefix(o, "recover_session=") })
	cmd := c.FUSE.command(ctx, i, slices.Concat([]string{"ceph-fuse"}, c.options(), []string{
		"--client_mountpoint", path, "--client_fs", sharedFS, "--client_reconnect_stale=true", "--admin_socket=",
		"--log_file=", point, "-o", strings.Join(append(options, "fsname="+sharedFS+":"+path), ","),
	})...)
	// ceph-fuse remounts to drop cached entries. FUSE refuses that through the new mount API (util-linux 2.39).
	cmd.Env = append(os.Environ(), "LIBMOUNT_FORCE_MOUNT2=always")
	return cmd, nil
}
