package assemble

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"roost/images/subprocess"
)

// appArmorHelp explains how to install a profile. The Debian package has one for /usr/bin/roost.
const appArmorHelp = `AppArmor denies user namespaces to programs without a profile: install the Debian package ` +
	`from make deb, or run: echo 'abi <abi/4.0>, profile roost-build "%s" flags=(unconfined) { userns, }' | ` +
	`sudo tee /etc/apparmor.d/roost-build && sudo apparmor_parser -r /etc/apparmor.d/roost-build`

// restricted reports whether this process would have no capabilities in a new user namespace. Ubuntu (since 23.10)
// denies them to programs without an AppArmor profile. proc is /proc.
func restricted(proc fs.FS) bool {
	on, err := fs.ReadFile(proc, "sys/kernel/apparmor_restrict_unprivileged_userns")
	if err != nil || strings.TrimSpace(string(on)) != "1" {
		return false
	}
	label, err := fs.ReadFile(proc, "self/attr/apparmor/current")
	if errors.Is(err, fs.ErrNotExist) { // before Linux 5.8
		label, err = fs.ReadFile(proc, "self/attr/current")
	}
	return err == nil && strings.TrimSpace(string(bytes.TrimRight(label, "\x00"))) == "unconfined"
}

// idMap is a mapping that newuidmap(1) or newgidmap(1) installs in a user namespace: the user's own ID to 0, and the
// subordinate range to the IDs from 1.
type idMap struct{ program, own, file, first, count string }

// find completes the map with the user's range.
func (m idMap) find(u *user.User) (idMap, error) {
	if _, err := exec.LookPath(m.program); err != nil {
		return m, fmt.Errorf("the program %s is missing (Debian's package uidmap)", m.program)
	}
	f, err := os.Open(m.file)
	if err != nil {
		return m, err
	}
	defer f.Close()
	ok := false
	m.first, m.count, ok = findIDs(f, u.Username, u.Uid)
	if !ok {
		return m, fmt.Errorf("%s has no range of %d IDs for this user: run usermod %s %s", m.file,
			idRange, freeIDs(), u.Username)
	}
	return m, nil
}

// makeNamespace creates a user namespace and returns a descriptor for it that survives exec.
func makeNamespace(maps []idMap) (int, error) {
	holder := exec.Command("cat") // runs until its input is closed
	holder.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUSER}
	hold, err := holder.StdinPipe()
	if err == nil {
		err = holder.Start()
	}
	if err != nil {
		return 0, fmt.Errorf("cannot create a user namespace: %w", err)
	}
	defer func() {
		hold.Close()
		_ = holder.Wait() // its exit status is irrelevant
	}()
	pid := strconv.Itoa(holder.Process.Pid)
	for _, m := range maps {
		if err := subprocess.Run(exec.Command(m.program, pid, "0", m.own, "1", "1", m.first, m.count)); err != nil {
			return 0, fmt.Errorf("cannot map IDs: %w", err)
		}
	}
	fd, err := unix.Open("/proc/"+pid+"/ns/user", unix.O_RDONLY, 0)
	if err != nil {
		return 0, fmt.Errorf("cannot open the user namespace: %w", err)
	}
	return fd, nil
}
