package scenario

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// ProgramsDir is where the runner unpacks the sets of test/runner/programs.yaml, relative to the checkout.
const ProgramsDir = "out/programs"

// Programs returns the root directory of a set of unpacked programs, and skips the test if it is missing. The scenario
// that runs the test must list the set under programs.
func Programs(t testing.TB, name string) string {
	t.Helper()
	root, err := FindPrograms(name)
	if err != nil {
		t.Skip(err)
	}
	return root
}

// FindPrograms is like [Programs], for callers without a test.
func FindPrograms(name string) (string, error) {
	for dir, _ := os.Getwd(); len(dir) > 1; dir = filepath.Dir(dir) {
		root := filepath.Join(dir, ProgramsDir, name)
		if _, err := os.Stat(root); err == nil {
			return root, nil
		}
	}
	return "", fmt.Errorf("cannot find %s/%s; run make programs NAME=%[2]s", ProgramsDir, name)
}
