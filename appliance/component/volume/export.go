package volume

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

//go:embed export.py
var exportServer string

// kubeletDir contains all mounts of pods' volumes.
const kubeletDir = "/var/lib/kubelet/"

// Export provides the volume id as a loop device until ctx is canceled and the device is unused. mode is exclusive,
// read-only or shared. It writes one line to ready: the device, or the reason for a failure.
//
// A child process serves the image as a FUSE file. It must be another process than the one that keeps the loop device
// open: the last close of the device waits for the server, also in a process that is being killed. The kernel detaches
// the device at that close, which ends the file system and then the server, so no crash leaves anything behind.
func (c *Cluster) Export(ctx context.Context, id, mode string, ready io.Writer) error {
	e, err := c.startExport(id, mode)
	if err != nil {
		fmt.Fprintln(ready, err)
		return err
	}
	defer e.record.Close()
	fmt.Fprintln(ready, e.device.Name())
	ended := make(chan error, 1)
	go func() { ended <- e.server.Wait() }()
	select {
	case <-ctx.Done():
		err = errors.Join(os.Remove(e.record.Name()), e.device.Close())
		return errors.Join(err, <-ended)
	case err := <-ended:
		return errors.Join(fmt.Errorf("the server of volume %s exited: %v", id, err), os.Remove(e.record.Name()),
			e.device.Close())
	}
}

// ExitStatus returns the exit status for an error of [Cluster.Export]: an errno, like that of rbd.
func ExitStatus(err error) int {
	var f *failure
	if errors.As(err, &f) && f.errno > 0 {
		return int(f.errno)
	}
	return 1
}

// export is a running export.
type export struct {
	record *os.File // locked; contains the device's path
	device *os.File
	server *exec.Cmd
}

// startExport starts an export. After a failure the process must exit, which releases what was acquired.
func (c *Cluster) startExport(id, mode string) (e export, err error) {
	i, ok := parseID(id)
	if !ok || !slices.Contains(accessNames(), mode) {
		return e, fmt.Errorf("cannot export volume %q in mode %q: invalid ID or mode", id, mode)
	}
	e.record, err = c.FUSE.lockRecord(i)
	if err != nil {
		return e, err
	}
	connection, root, err := mountFUSE()
	if err != nil {
		return e, fmt.Errorf("cannot create a FUSE file system for volume %s: %w", i, err)
	}
	defer root.Close()
	e.server, err = c.startServer(i, mode, connection)
	connection.Close() // requests must fail once the server has exited
	if err != nil {
		return e, err
	}
	e.device, err = attachLoop(fmt.Sprintf("/proc/self/fd/%d", root.Fd()), mode == accessReadOnly.String())
	if err != nil {
		return e, fmt.Errorf("cannot attach volume %s: %w", i, err)
	}
	_, err = e.record.WriteString(e.device.Name())
	return e, err
}

// mountFUSE creates a FUSE file system whose root is a regular file. It has no mount point (fsmount(2)).
func mountFUSE() (connection, root *os.File, err error) {
	device, err := unix.Open("/dev/fuse", unix.O_RDWR|unix.O_CLOEXEC, 0) // os.OpenFile would make it non-blocking
	if err != nil {
		return nil, nil, err
	}
	fs, err := unix.Fsopen("fuse", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return nil, nil, err
	}
	defer unix.Close(fs)
	for key, value := range map[string]string{
		"fd": strconv.Itoa(device), "rootmode": "100000", "user_id": "0", "group_id": "0",
	} {
		if err := unix.FsconfigSetString(fs, key, value); err != nil {
			return nil, nil, err
		}
	}
	// The kernel's threads, and any process that flushes the device, access the file with their own credentials.
	if err := errors.Join(unix.FsconfigSetFlag(fs, "allow_other"), unix.FsconfigCreate(fs)); err != nil {
		return nil, nil, err
	}
	mount, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	return os.NewFile(uintptr(device), "/dev/fuse"), os.NewFile(uintptr(mount), "volume"), nil
}

// startServer starts export.py, and waits until it has opened the image.
func (c *Cluster) startServer(i image, mode string, connection *os.File) (*exec.Cmd, error) {
	cmd := exec.Command("python3", "-c", "import sys; exec(sys.stdin.read())", c.Config, c.User, c.Keyring, i.pool,
		i.name, mode)
	cmd.Stdin = strings.NewReader(exportServer)
	cmd.Stderr = os.Stderr
	cmd.ExtraFiles = []*os.File{connection}
	cmd.Dir = "/" // Python imports from its working directory
	out, err := cmd.StdoutPipe()
	if err == nil {
		started := make(chan error)
		go func() { started <- startIsolated(cmd) }()
		err = <-started
	}
	if err != nil {
		return nil, fmt.Errorf("cannot start the server of volume %s: %w", i, err)
	}
	line, _ := bufio.NewReader(out).ReadString('\n') // without a line, the exit status has the reason
	if line == "\n" {
		return cmd, nil
	}
	_ = cmd.Wait() // ProcessState has the result
	return nil, &failure{program: "librbd", verb: "open " + i.String(),
		errno: syscall.Errno(cmd.ProcessState.ExitCode()), stderr: strings.TrimSpace(line)}
}

// startIsolated starts a server in a mount namespace without volumes. The last process to leave a namespace unmounts
// its file systems, and a server that did so with its own volume would wait for itself forever, and could not be
// killed. startIsolated changes its thread, which therefore ends with its goroutine.
func startIsolated(cmd *exec.Cmd) error {
	runtime.LockOSThread()
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	list, err := mounts() // of this thread
	if err != nil {
		return err
	}
	for _, m := range slices.Backward(list) {
		if strings.HasPrefix(m.point, kubeletDir) || m.isOfService(list) {
			_ = unix.Unmount(m.point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) // the kubelet may have removed it
		}
	}
	// The server's allocations must not wait for writeback to its own device. This needs CAP_SYS_RESOURCE.
	_ = unix.Prctl(unix.PR_SET_IO_FLUSHER, 1, 0, 0, 0)
	return cmd.Start()
}

// attachLoop attaches a file to a free loop device, which the kernel detaches at its last close.
func attachLoop(path string, readOnly bool) (*os.File, error) {
	backing, err := unix.Open(path, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(backing)
	config := &unix.LoopConfig{Fd: uint32(backing), Info: unix.LoopInfo64{Flags: unix.LO_FLAGS_AUTOCLEAR}}
	if readOnly {
		config.Info.Flags |= unix.LO_FLAGS_READ_ONLY
	}
	// Have the kernel add a device if none is free. A lab's container has no such file, and a fixed set of devices.
	if control, err := os.Open("/dev/loop-control"); err == nil {
		_, _ = unix.IoctlRetInt(int(control.Fd()), unix.LOOP_CTL_GET_FREE) // a failure shows below
		control.Close()
	}
	names, _ := filepath.Glob("/sys/block/loop*") // the pattern is valid
	for _, name := range names {
		if _, err := os.Stat(name + "/loop"); err == nil {
			continue // in use; closing a disk that was opened for writing would trigger udev
		}
		device, err := os.OpenFile("/dev/"+filepath.Base(name), os.O_RDWR, 0)
		if err != nil {
			continue
		}
		if err = unix.IoctlLoopConfigure(int(device.Fd()), config); err == nil {
			return device, nil
		}
		device.Close()
		if !errors.Is(err, unix.EBUSY) {
			return nil, err
		}
	}
	return nil, fmt.Errorf("all %d loop devices of this host are in use; run the pod on another host", len(names))
}

// refreshLoop makes a loop device adopt the size of its file.
func refreshLoop(device string) error {
	f, err := os.Open(device)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := unix.IoctlLoopGetStatus64(int(f.Fd())); err != nil { // makes the kernel ask the server for the size
		return err
	}
	return unix.IoctlSetInt(int(f.Fd()), unix.LOOP_SET_CAPACITY, 0)
}
