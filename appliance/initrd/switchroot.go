package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"golang.org/x/sys/unix"

	"roost/images/subprocess"
)

// openRoot opens the root image through dm-verity and mounts it with its /etc overlay and /var.
func (m *machine) openRoot() error {
	device, err := openVerity(m.root, m.args.rootHash, m.trial)
	if err != nil {
		return err
	}
	if err := unix.Mount(device, sysroot, "erofs", unix.MS_RDONLY|unix.MS_NODEV, ""); err != nil {
		return fmt.Errorf("cannot mount the root image: %v; its content does not match the signed root hash, or the disk fails", err)
	}
	for _, dir := range []string{"/proc", "/sys", "/dev", "/run"} {
		if err := unix.Mount(dir, sysroot+dir, "", unix.MS_MOVE, ""); err != nil {
			return fmt.Errorf("cannot move %s into the root image: %v", dir, err)
		}
	}
	if err := m.mountState(); err != nil {
		return err
	}
	return mountEtc()
}

// mountEtc mounts a volatile overlay on the image's /etc and writes the machine's identity into it.
func mountEtc() error {
	layers := sysroot + "/run/roost/etc"
	for _, dir := range []string{layers + "/upper", layers + "/work"} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("cannot mount an overlay on /etc: %v", err)
		}
	}
	options := fmt.Sprintf("lowerdir=%s/etc,upperdir=%s/upper,workdir=%s/work", sysroot, layers, layers)
	if err := unix.Mount("overlay", sysroot+"/etc", "overlay", unix.MS_NOSUID|unix.MS_NODEV, options); err != nil {
		return fmt.Errorf("cannot mount an overlay on /etc: %v", err)
	}
	return writeIdentity(sysroot)
}

// writeIdentity copies the machine ID and host name from the state partition to /etc, because systemd reads them
// before any unit runs. A machine that is not installed has neither, and systemd generates a transient machine ID.
func writeIdentity(root string) error {
	for _, name := range []string{"machine-id", "hostname"} {
		b, err := os.ReadFile(filepath.Join(root, "var/lib/roost/identity", name))
		if os.IsNotExist(err) {
			continue
		}
		if err != nil {
			return fmt.Errorf("cannot read the machine's identity: %v", err)
		}
		if err := os.WriteFile(filepath.Join(root, "etc", name), b, 0o444); err != nil {
			return fmt.Errorf("cannot write the machine's identity: %v", err)
		}
	}
	return nil
}

// switchRoot writes the boot record, switches to the root image, and executes systemd.
func (m *machine) switchRoot() error {
	if m.record.Origin == "" {
		return fmt.Errorf("cannot switch to the root image: the boot has no origin")
	}
	m.record.Trial = m.trial
	m.record.Ended = uptime()
	if err := m.record.write(sysroot + "/run/roost/boot.json"); err != nil {
		return err
	}
	if m.stateFull { // lets roost-grow.service skip its work
		_ = os.WriteFile(sysroot+"/run/roost/state-fills-disk", nil, 0o644)
	}
	if m.trial {
		if err := limitTrial(sysroot); err != nil {
			m.con.warn("%v", err) // the only risk is a trial boot that hangs
		}
	}
	m.con.step("starting the system")
	if err := deleteInitrd("/"); err != nil {
		m.con.warn("cannot free the initial RAM disk: %v", err)
	}
	m.con.watchdog.leave()
	m.con.watchdog = nil
	if err := os.Chdir(sysroot); err != nil {
		return fmt.Errorf("cannot enter the root image: %v", err)
	}
	if err := unix.Mount(".", "/", "", unix.MS_MOVE, ""); err != nil {
		return fmt.Errorf("cannot switch to the root image: %v", err)
	}
	if err := unix.Chroot("."); err != nil {
		return fmt.Errorf("cannot switch to the root image: %v", err)
	}
	if err := os.Chdir("/"); err != nil {
		return fmt.Errorf("cannot switch to the root image: %v", err)
	}
	const init = "/usr/lib/systemd/systemd"
	err := unix.Exec(init, []string{init}, []string{"PATH=/usr/sbin:/usr/bin", "TERM=linux"})
	return fmt.Errorf("cannot start %s: %v", init, err)
}

// limitTrial links the image's drop-in that makes systemd reboot the host if the daemon keeps failing during a trial
// boot. The daemon removes the drop-in when the update is committed.
func limitTrial(root string) error {
	dir := filepath.Join(root, "run/systemd/system/roostd.service.d")
	err := os.MkdirAll(dir, 0o755)
	if err == nil {
		err = os.Symlink("/usr/lib/roost/trial.conf", filepath.Join(dir, "trial.conf"))
	}
	if err != nil {
		return fmt.Errorf("cannot limit the trial: %v", err)
	}
	return nil
}

// deleteInitrd frees the memory of the initial RAM disk. It does not leave the file system of root.
func deleteInitrd(root string) error {
	var first error
	for _, name := range []string{"lib", "etc", "init"} {
		if err := os.RemoveAll(filepath.Join(root, name)); err != nil && first == nil {
			first = err
		}
	}
	return first
}

// exitError reports that a program from the root image failed.
type exitError struct {
	program string
	code    int
	cause   error
}

func (e *exitError) Error() string {
	return fmt.Sprintf("%s failed with %v", filepath.Base(e.program), e.cause)
}

// runInRoot runs a program chrooted into the verified root image. It drops empty arguments.
func runInRoot(program string, args ...string) error {
	var kept []string
	for _, a := range args {
		if a != "" {
			kept = append(kept, a)
		}
	}
	null, err := os.Open(sysroot + "/dev/null") // /dev has moved, so os/exec would not find it
	if err != nil {
		return fmt.Errorf("cannot run %s: %v", program, err)
	}
	defer null.Close()
	cmd := exec.Command(program, kept...)
	cmd.Stdin = null
	cmd.SysProcAttr = &unix.SysProcAttr{Chroot: sysroot}
	cmd.Dir = "/"
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin", "LC_ALL=C"}
	err = subprocess.Run(cmd)
	if err == nil {
		return nil
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return &exitError{program: program, code: exit.ExitCode(), cause: err}
	}
	return fmt.Errorf("cannot run %s: %v", program, err)
}
