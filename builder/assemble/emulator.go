package assemble

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"

	"roost/builder/deb"
)

// emulatorPath is QEMU's static emulator for arm64 programs in the package that a lock pins.
const emulatorPath = "usr/bin/qemu-aarch64"

// unpackEmulator extracts the emulator into dir if this computer cannot run the image's programs, and returns its
// path. It returns "" if none is needed.
func (a *assembly) unpackEmulator(dir string) (string, error) {
	pin := a.Lock.Emulator
	if a.Lock.Architecture == runtime.GOARCH {
		return "", nil
	}
	if pin == nil || pin.Architecture != runtime.GOARCH {
		return "", fmt.Errorf("its lock has no emulator for %s programs on %s; build it on an %[1]s computer",
			a.Lock.Architecture, runtime.GOARCH)
	}
	name, err := a.Deb(pin.SHA256)
	if err != nil {
		return "", err
	}
	to := filepath.Join(dir, "emulator")
	if err := extract(name, pin.Size, emulatorPath, to); err != nil {
		return "", fmt.Errorf("cannot extract %s from package %s: %w", emulatorPath, pin.Name, err)
	}
	return to, nil
}

// extract copies one program out of a .deb.
func extract(name string, size int64, program, to string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	file, err := deb.Open(f, size)
	if err != nil {
		return err
	}
	data, err := file.Data()
	if err != nil {
		return err
	}
	defer data.Close()
	for {
		h, err := data.Next()
		if err != nil {
			return err
		}
		if h.Name != program || h.Typeflag != tar.TypeReg {
			continue
		}
		syscall.ForkLock.RLock() // the kernel refuses a program that a forked compiler still has open for writing
		defer syscall.ForkLock.RUnlock()
		out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
		if err != nil {
			return err
		}
		_, err = io.Copy(out, data)
		return errors.Join(err, out.Close())
	}
}

// register is run by the host's shell with the emulator, the tree and the job's command as its arguments. The rule
// matches EM_AARCH64 in an ELF header. Its flag F opens the emulator at once, so that it need not be in the tree
// (binfmt-misc.rst in Linux).
const register = `set -e
at=/proc/sys/fs/binfmt_misc
mount -t binfmt_misc roost $at || { echo "Programs of another architecture need Linux 6.7 or later, with binfmt_misc."; exit 1; }
printf %s ':roost:M:18:\xb7\x00::/proc/self/fd/3:PF' 3<"$1" >$at/register
shift
exec chroot "$@"
`

// emulate changes cmd, which runs in a chroot, so that the kernel starts arm64 programs through an emulator. The rule
// belongs to a new user namespace with the same IDs, so it affects no other process.
func (a *assembly) emulate(cmd *exec.Cmd) error {
	emulator, err := a.emulator()
	if emulator == "" {
		return err
	}
	users, err := identityMap("/proc/self/uid_map")
	if err != nil {
		return err
	}
	groups, err := identityMap("/proc/self/gid_map")
	if err != nil {
		return err
	}
	p := cmd.SysProcAttr
	cmd.Path = "/bin/sh"
	cmd.Args = append([]string{"sh", "-c", register, "sh", emulator, p.Chroot}, cmd.Args...)
	p.Chroot = ""
	p.Cloneflags = syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS
	p.UidMappings = users
	p.GidMappings = groups
	p.GidMappingsEnableSetgroups = true
	return nil
}

// identityMap maps each ID of this process's user namespace to itself.
func identityMap(file string) (same []syscall.SysProcIDMap, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		var first, outside, count int
		if _, err := fmt.Sscan(line, &first, &outside, &count); err != nil {
			return nil, fmt.Errorf("cannot read %s: %w", file, err)
		}
		same = append(same, syscall.SysProcIDMap{ContainerID: first, HostID: first, Size: count})
	}
	return same, nil
}
