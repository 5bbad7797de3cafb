package server

import (
	"io/fs"
	"os"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// TestEmbeddedSources checks that the go:embed patterns match all Go files except tests.
func TestEmbeddedSources(t *testing.T) {
	for dir, embedded := range map[string]fs.FS{"../api": api.Sources(), "../spec": spec.Sources()} {
		want, _ := fs.Glob(os.DirFS(dir), "*.go")
		want = slices.DeleteFunc(want, func(name string) bool { return strings.HasSuffix(name, "_test.go") })
		if got, _ := fs.Glob(embedded, "*"); !slices.Equal(got, want) {
			t.Errorf("%s embeds %v, want %v", dir, got, want)
		}
	}
}
