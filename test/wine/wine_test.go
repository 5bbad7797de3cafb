package wine

import (
	"path/filepath"
	"strings"
	"testing"

	"roost/test/scenario"
)

// TestMacOSCompiles only compiles and links. No test runs the result.
func TestMacOSCompiles(t *testing.T) {
	scenario.Require(t, "quickstart/clients")
	Go(t, "darwin/arm64", "build", "-o", t.TempDir(), "roost")
}

// TestWindowsFiles runs the tests of package filesystem under Wine.
func TestWindowsFiles(t *testing.T) {
	scenario.Require(t, "quickstart/clients")
	dir := t.TempDir()
	Go(t, "windows/amd64", "test", "-c", "-vet=off", "-o", filepath.Join(dir, "test.exe"), "roost/images/filesystem")
	out, err := Start(t, dir).Command(t.Context(), "test.exe", "-test.v", "-test.timeout=5m").CombinedOutput()
	if err != nil || !strings.Contains(string(out), "PASS: TestLock") {
		t.Errorf("%v\n%s", err, out)
	}
}
