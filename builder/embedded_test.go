package builder_test

import (
	"os"
	"path/filepath"
	"testing"

	"roost/builder/program"
)

// TestCarriedPrograms builds a recipe from sources, and again where there are neither sources nor Go, with the
// programs that an executable carries: it is the same release.
func TestCarriedPrograms(t *testing.T) {
	w := newWorld(t)
	shop := w.shop(t, t.TempDir())
	if _, err := shop.Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	want, err := shop.Build(t.Context(), w.order(filepath.Join(t.TempDir(), "depot")))
	if err != nil {
		t.Fatal(err)
	}
	s := program.Source{Module: shop.Module, Package: "./appliance/initrd", Architecture: "amd64"}
	b, err := program.Compile(t.Context(), shop.Cache, s)
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(b.Path)
	if err != nil {
		t.Fatal(err)
	}
	executable := filepath.Join(t.TempDir(), "roost")
	if err := os.WriteFile(executable, text, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := program.Embed(executable, map[program.Source]*program.Binary{s: b}); err != nil {
		t.Fatal(err)
	}

	installed := w.shop(t, t.TempDir())
	installed.Module = ""
	installed.Embedded, err = program.OpenEmbedded(executable)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir()) // out of this checkout
	t.Setenv("PATH", "/usr/sbin:/usr/bin:/sbin:/bin")
	got, err := installed.Build(t.Context(), w.order(filepath.Join(t.TempDir(), "depot")))
	if err != nil {
		t.Fatal(err)
	}
	if got.Digest != want.Digest {
		t.Errorf("it is %s, from sources %s", got.Digest, want.Digest)
	}
}
