package lab

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// killTimeout is how long killed processes may take to exit.
const killTimeout = 10 * time.Second

// cgroup is a container's subtree of the unified hierarchy (kernel: Documentation/admin-guide/cgroup-v2.rst). The
// container's systemd sees it as the root.
type cgroup struct{ path string }

// hierarchy returns the mount point of the unified hierarchy, or "" if it is not mounted.
func hierarchy() (string, error) {
	mounts, err := mountinfo.GetMounts(func(m *mountinfo.Info) (skip, stop bool) {
		found := m.FSType == "cgroup2" && m.Root == "/"
		return !found, found
	})
	if err != nil {
		return "", fmt.Errorf("cannot find the cgroup hierarchy: %v", err)
	}
	if len(mounts) == 0 {
		return "", nil
	}
	return mounts[0].Mountpoint, nil
}

// openCgroup creates the machine's cgroup. If the host has not mounted the unified hierarchy, it is mounted at
// private, which is visible only in the caller's mount namespace.
func openCgroup(m *Machine, private string) (cgroup, error) {
	root, err := hierarchy()
	if err != nil {
		return cgroup{}, err
	}
	if root == "" {
		root = private
		if err := os.MkdirAll(root, 0o755); err != nil {
			return cgroup{}, fmt.Errorf("cannot create cgroup of %s: %v", m.Name, err)
		}
		if err := unix.Mount("cgroup2", root, "cgroup2", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
			return cgroup{}, fmt.Errorf("cannot mount the unified cgroup hierarchy: %v", err)
		}
	}
	c := cgroupOf(m, root)
	if err := c.recreate(); err != nil {
		return cgroup{}, err
	}
	delegate(root)
	delegate(filepath.Dir(c.path))
	return c, nil
}

// recreate removes and creates the cgroup. A cgroup that has enabled controllers for its children accepts no process,
// so the container could not restart in it.
func (c cgroup) recreate() error {
	err := c.remove()
	if errors.Is(err, unix.EBUSY) { // a command entered it while its init exited; no further one can
		err = c.remove()
	}
	if err != nil {
		return err
	}
	if err := os.MkdirAll(c.path, 0o755); err != nil {
		return fmt.Errorf("cannot create cgroup %s: %v", c.path, err)
	}
	return nil
}

func cgroupOf(m *Machine, root string) cgroup {
	return cgroup{filepath.Join(root, "roost-"+m.lab.name, m.Name)}
}

// delegate enables each controller for the children, ignoring errors: cgroup v1 may be using some, and a cgroup with
// processes can enable none. systemd in the container tolerates missing controllers.
func delegate(dir string) {
	b, err := os.ReadFile(filepath.Join(dir, "cgroup.controllers"))
	if err != nil {
		return
	}
	for _, controller := range strings.Fields(string(b)) {
		_ = os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte("+"+controller), 0)
	}
}

// remove kills the cgroup's processes and removes it recursively.
func (c cgroup) remove() error {
	if _, err := os.Stat(c.path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := os.WriteFile(filepath.Join(c.path, "cgroup.kill"), []byte("1"), 0); err != nil {
		return fmt.Errorf("cannot kill the processes in %s: %v", c.path, err)
	}
	if err := c.awaitEmpty(killTimeout); err != nil {
		return err
	}
	return removeTree(c.path)
}

// awaitEmpty waits until the cgroup has no process. cgroup.events signals changes with POLLPRI.
func (c cgroup) awaitEmpty(limit time.Duration) error {
	f, err := os.Open(filepath.Join(c.path, "cgroup.events"))
	if err != nil {
		return fmt.Errorf("cannot watch %s: %v", c.path, err)
	}
	defer f.Close()
	buf := make([]byte, 256)
	for deadline := time.Now().Add(limit); ; {
		n, err := f.ReadAt(buf, 0)
		if n == 0 && err != nil {
			return fmt.Errorf("cannot watch %s: %v", c.path, err)
		}
		if bytes.Contains(buf[:n], []byte("populated 0")) {
			return nil
		}
		left := time.Until(deadline)
		if left <= 0 {
			return fmt.Errorf("cannot kill the processes in %s within %s", c.path, limit)
		}
		fds := []unix.PollFd{{Fd: int32(f.Fd()), Events: unix.POLLPRI}}
		if _, err := unix.Poll(fds, int(left.Milliseconds())+1); err != nil && !errors.Is(err, unix.EINTR) {
			return fmt.Errorf("cannot watch %s: %v", c.path, err)
		}
	}
}

// removeCgroups removes the parent cgroup of a lab's containers.
func removeCgroups(lab string) error {
	root, err := hierarchy()
	if err != nil || root == "" {
		return err
	}
	return cgroup{filepath.Join(root, "roost-"+lab)}.remove()
}

// removeTree removes cgroups bottom-up; their interface files need no removal. A container's supervisor may be
// removing the same cgroups concurrently.
func removeTree(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cannot remove cgroup %s: %v", dir, err)
	}
	for _, e := range entries {
		if e.IsDir() {
			if err := removeTree(filepath.Join(dir, e.Name())); err != nil {
				return err
			}
		}
	}
	if err := unix.Rmdir(dir); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("cannot remove cgroup %s: %w", dir, err)
	}
	return nil
}
