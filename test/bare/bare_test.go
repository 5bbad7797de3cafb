// Package bare holds the first hour with Roost as a test: on a Debian that has neither Go nor a checkout, the package
// is installed, an ordinary user builds releases, a site of containers runs them, the package is upgraded and removed.
package bare

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"roost/test/scenario"
)

// TestFirstHour lives it on Debian 13 and on Debian 12.
func TestFirstHour(t *testing.T) {
	scenario.Require(t, "quickstart/package")
	packages := makePackages(t)
	for _, suite := range []string{"trixie", "bookworm"} {
		t.Run(suite, func(t *testing.T) {
			t.Parallel()
			root := filepath.Join(t.TempDir(), suite)
			run(t, "mmdebstrap", "--variant=apt", "--include=mount,passwd,sudo", "--skip=cleanup/apt/lists",
				"--dpkgopt=force-unsafe-io", suite, root)
			run(t, "cp", "-r", packages, filepath.Join(root, "packages"))
			run(t, "cp", "-r", "testdata", filepath.Join(root, "test"))
			run(t, "bash", "testdata/enter.sh", root, "/test/life.sh")
		})
	}
}

// makePackages makes the Debian package, and another of a later version.
func makePackages(t *testing.T) string {
	dir := t.TempDir()
	run(t, "go", "run", "-trimpath", "roost/builder/install", "-deb", dir)
	made, err := filepath.Glob(filepath.Join(dir, "roost_*.deb"))
	if err != nil || len(made) != 1 {
		t.Fatalf("made %v, %v", made, err)
	}
	run(t, "bash", "-exc", `cd "$0"
mv "$1" old.deb
dpkg-deb --raw-extract old.deb tree
sed -i 's/^Version: .*/&+later/' tree/DEBIAN/control
dpkg-deb --root-owner-group -Zgzip -z1 --build tree new.deb
rm -r tree
chmod -R a+rX .`, dir, made[0])
	return dir
}

// run runs a program, which ends with this test, and shows what it said when it failed.
func run(t *testing.T, name string, args ...string) {
	t.Helper()
	runtime.LockOSThread() // the program ends with the thread that started it
	defer runtime.UnlockOSThread()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
	for line := range strings.Lines(string(out)) {
		if figure, ok := strings.CutPrefix(line, "figure: "); ok {
			step, value, _ := strings.Cut(figure, ": ")
			scenario.Figure(t, filepath.Base(t.Name())+", "+step, value)
		}
	}
}
