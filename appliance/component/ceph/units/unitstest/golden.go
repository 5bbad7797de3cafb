// Package unitstest compares rendered units and settings with golden files.
package unitstest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/component"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// CheckGolden compares files with testdata/NAME.golden, which the flag -update rewrites.
func CheckGolden(t *testing.T, name string, files []component.File) {
	t.Helper()
	var got strings.Builder
	for _, f := range files {
		fmt.Fprintf(&got, "-- %s %o --\n%s", f.Path, f.Mode, f.Text)
	}
	path := filepath.Join("testdata", name+".golden")
	if *update {
		if err := os.WriteFile(path, []byte(got.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil || string(want) != got.String() {
		t.Errorf("files changed (%v); got\n%s", err, got.String())
	}
}
