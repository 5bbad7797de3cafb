package scenario

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// UseGuestfish gives libguestfs a kernel and an emulator that work on any computer. It skips the test without them.
func UseGuestfish(t *testing.T) {
	t.Helper()
	root := Programs(t, "guest-kernel")
	kernels, _ := filepath.Glob(filepath.Join(root, "boot", "vmlinuz-*")) // the pattern is valid
	if _, err := exec.LookPath("guestfish"); err != nil || len(kernels) == 0 {
		t.Skip("guestfish or its kernel is missing")
	}
	version := strings.TrimPrefix(filepath.Base(kernels[0]), "vmlinuz-")
	if out, err := exec.CommandContext(t.Context(), "depmod", "-b", root, version).CombinedOutput(); err != nil {
		t.Fatalf("depmod: %v: %s", err, out)
	}
	if err := os.MkdirAll("/lib/modules", 0o755); err != nil { // supermin copies its attributes
		t.Fatal(err)
	}
	t.Setenv("SUPERMIN_KERNEL", kernels[0])
	t.Setenv("SUPERMIN_MODULES", filepath.Join(root, "lib", "modules", version))
	t.Setenv("LIBGUESTFS_CACHEDIR", t.TempDir())
	t.Setenv("LIBGUESTFS_BACKEND_SETTINGS", "force_tcg")
}
