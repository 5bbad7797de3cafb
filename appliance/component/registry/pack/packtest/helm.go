package packtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"roost/images/filesystem"
	"roost/images/subprocess"
)

// Helm returns the path of the program helm, in the version that test/tools/helm pins. It is built once into the user's
// cache, which takes minutes unless make compile has run. The working directory must be in the source tree.
func Helm(t testing.TB) string {
	t.Helper()
	module, err := subprocess.Output(exec.CommandContext(t.Context(), "go", "env", "GOMOD"))
	check(t, err)
	cache, err := os.UserCacheDir()
	check(t, err)
	dir := filepath.Join(cache, "roost-helm")
	check(t, os.MkdirAll(dir, 0o755))
	lock, err := filesystem.OpenLock(dir)
	check(t, err)
	defer lock.Close()
	check(t, filesystem.Lock(lock))
	// The command go tool would ignore -trimpath, and so compile everything again.
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w",
		"-o", dir, "helm.sh/helm/v4/cmd/helm")
	build.Dir = filepath.Join(filepath.Dir(strings.TrimSpace(string(module))), "test", "tools", "helm")
	check(t, subprocess.Run(build))
	return filepath.Join(dir, "helm")
}
