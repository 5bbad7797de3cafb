// Package wine compiles programs for other systems, and runs those for Windows under Debian 13's Wine. It needs root.
//
// Wine stays in a directory of the user's cache, and is not installed. It uses this computer's network.
//
// Rejected: Debian 12's Wine, which has no bcryptprimitives.dll. Go's runtime needs that.
package wine

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"

	"roost/builder/program"
	"roost/test/cloudimage"
)

//go:embed build.sh
var buildScript string

// bootScript runs Wine from the tree $1, with $2 as drive D:, until its input ends. Tests may share the tree.
const bootScript = `
umask 022
mkdir -p "$2/users/ann/AppData/Local/Temp"
mount -t proc proc "$1/proc"
mount -t tmpfs tmpfs "$1/tmp"
mount --bind "$2" "$1/mnt"
mount --bind "$2/users" "$1/prefix/drive_c/users"
exec chroot "$1" sh -ec '
	mkdir -p /tmp/prefix/dosdevices && cd /tmp/prefix
	cp /prefix/*.reg /prefix/.update-timestamp .
	ln -s /prefix/drive_c dosdevices/c: && ln -s /mnt dosdevices/d:
	cd /mnt
	/usr/lib/wine/wineserver --persistent >&2
	/usr/lib/wine/wine64 wineboot >&2
	echo ready
	exec cat'`

// Go runs the go command for a platform such as windows/amd64.
func Go(t *testing.T, platform string, args ...string) {
	t.Helper()
	if out, err := program.GoFor(t.Context(), platform, args...).CombinedOutput(); err != nil {
		t.Fatalf("cannot compile for %s: %v\n%s", platform, err, out)
	}
}

// Computer is a running Wine, with the user ann.
type Computer struct {
	Env []string // environment of its programs

	root, namespaces string
}

// Start runs Wine until the test ends. dir becomes drive D:, and its subdirectory users becomes C:\users.
func Start(t *testing.T, dir string) *Computer {
	t.Helper()
	cache, err := os.UserCacheDir()
	root := filepath.Join(cache, "roost-wine", fmt.Sprintf("%.8x", sha256.Sum256([]byte(buildScript))))
	if err == nil {
		err = cloudimage.Make(t.Context(), root, buildScript, t.Output())
	}
	if err != nil {
		t.Fatalf("cannot unpack Wine: %v", err)
	}
	cmd := exec.Command("unshare", "--pid", "--kill-child", "--mount-proc", "sh", "-ec", bootScript, "sh", root, dir)
	cmd.Stderr = t.Output()
	cmd.Env = []string{
		"PATH=/usr/bin:/usr/sbin", "HOME=/tmp", "USER=ann", "LC_ALL=C.UTF-8", "WINEPREFIX=/tmp/prefix",
		"WINEDEBUG=-all", "WINEDLLOVERRIDES=mscoree,mshtml=",
	}
	input, inputErr := cmd.StdinPipe()
	output, outputErr := cmd.StdoutPipe()
	if err = errors.Join(inputErr, outputErr, cmd.Start()); err == nil {
		t.Cleanup(func() {
			if err := errors.Join(input.Close(), cmd.Wait()); err != nil {
				t.Errorf("Wine has failed: %v", err)
			}
		})
		_, err = bufio.NewReader(output).ReadString('\n')
	}
	if err != nil {
		t.Fatalf("cannot start Wine: %v", err)
	}
	return &Computer{Env: cmd.Env, root: root, namespaces: fmt.Sprintf("/proc/%d/ns/", cmd.Process.Pid)}
}

// Command returns the command that runs a program in D:\.
func (c *Computer) Command(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", "--mount="+c.namespaces+"mnt", "--pid="+c.namespaces+"pid_for_children",
		"chroot", c.root, "env", "--chdir=/mnt", "/usr/lib/wine/wine64", program)
	cmd.Args = append(cmd.Args, args...)
	cmd.Env = c.Env
	cmd.WaitDelay = 10 * time.Second // the program outlasts a killed nsenter
	return cmd
}

// Interrupt sends Ctrl-C to a program that [Computer.Command] has started. It is the child of nsenter.
func Interrupt(cmd *exec.Cmd) error {
	all, err := procfs.AllProcs()
	for _, p := range all {
		if stat, err := p.Stat(); err == nil && stat.PPID == cmd.Process.Pid {
			return syscall.Kill(p.PID, syscall.SIGINT)
		}
	}
	return cmp.Or(err, os.ErrProcessDone)
}
