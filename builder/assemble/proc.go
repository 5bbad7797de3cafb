package assemble

import (
	"errors"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

// awaitProtection is the start of a job. It reports that /proc is mounted, and waits until runProtected has made the
// kernel's settings read-only. The job cannot do that itself, because its tree may have no mount program yet.
const awaitProtection = `echo >&3
read protected <&3
exec 3>&-
`

// runProtected runs a command that has its own mount namespace and root, and begins with awaitProtection.
func runProtected(cmd *exec.Cmd) error {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	ours := os.NewFile(uintptr(pair[0]), "job")
	theirs := os.NewFile(uintptr(pair[1]), "builder")
	cmd.ExtraFiles = []*os.File{theirs}
	err = cmd.Start()
	theirs.Close()
	if err != nil {
		ours.Close()
		return err
	}
	if _, ended := ours.Read(make([]byte, 1)); ended == nil { // otherwise Wait reports why the job has ended
		onOwnThread(func() { err = protectProc(cmd.Process.Pid) })
		if err == nil {
			_, err = ours.WriteString("\n")
		}
	}
	ours.Close() // without the line, the job exits
	return errors.Join(err, cmd.Wait())
}

// protectProc makes the parts of a process's /proc read-only through which root could change the host's kernel. It
// must be called on a locked thread that nothing else will use.
func protectProc(pid int) error {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/mnt", pid))
	if err != nil {
		return err
	}
	defer namespace.Close()
	root, err := os.Open(fmt.Sprintf("/proc/%d/root", pid))
	if err != nil {
		return err
	}
	defer root.Close()
	if err = unix.Unshare(unix.CLONE_FS); err == nil {
		err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNS)
	}
	if err == nil {
		err = root.Chdir()
	}
	if err != nil {
		return fmt.Errorf("cannot enter the job's mount namespace: %w", err)
	}
	const readOnly = unix.MS_REMOUNT | unix.MS_BIND | unix.MS_RDONLY | unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC
	for _, path := range []string{"proc/sys", "proc/sysrq-trigger", "proc/irq", "proc/bus", "proc/fs"} {
		err := unix.Mount(path, path, "", unix.MS_BIND, "")
		if err == nil {
			err = unix.Mount("", path, "", readOnly, "")
		}
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("cannot make /%s read-only: %w", path, err)
		}
	}
	return nil
}
