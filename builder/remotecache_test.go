package builder_test

import (
	"crypto/ecdsa"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"roost/builder"
	"roost/builder/program"
	"roost/images/depot/depottest"
	"roost/images/keys"
)

// TestProgramsCheck: what programs cannot be shared through is refused before anything is built.
func TestProgramsCheck(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		programs builder.RemoteCache
		want     string
	}{
		{builder.RemoteCache{}, ""},
		{builder.RemoteCache{From: filepath.Join(dir, "later"), To: filepath.Join(dir, "later")}, ""},
		{builder.RemoteCache{From: "registry.test/team/programs", To: dir}, ""},
		{builder.RemoteCache{From: "a:b"}, "cannot parse depot reference"},
		{builder.RemoteCache{To: "a:b"}, "cannot parse depot reference"},
		{builder.RemoteCache{To: file}, "use a directory or a registry"},
		{builder.RemoteCache{To: "archive:" + filepath.Join(dir, "new")}, "use a directory or a registry"},
	} {
		err := test.programs.Check()
		if test.want == "" && err != nil || test.want != "" && (err == nil ||
			!strings.Contains(err.Error(), test.want)) {
			t.Errorf("%+v: %v, want %q", test.programs, err, test.want)
		}
	}
}

// published is what a recipe says that has a program of published modules: none but Go's own.
const published = `programs:
  - name: alone
    target: /usr/bin/alone
    main: |
      package main

      func main() { println("alone") }
`

// withoutCompiler has Go compile no program of published modules from now on.
func withoutCompiler(t *testing.T) {
	t.Helper()
	real, err := exec.LookPath("go")
	if err != nil {
		t.Fatal(err)
	}
	path := t.TempDir()
	script := "#!/bin/sh\ncase $PWD in */roost-program-*) exit 1;; esac\nexec " + real + " \"$@\"\n"
	if err := os.WriteFile(filepath.Join(path, "go"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", path+":"+os.Getenv("PATH"))
	t.Setenv("GOPROXY", "off")
	t.Setenv("GOSUMDB", "off")
}

// TestPackagedPrograms builds with a program that was installed with roost, where Go compiles nothing of published
// modules. It needs no signature; one that is damaged is not used.
func TestPackagedPrograms(t *testing.T) {
	w := newWorld(t)
	if err := os.WriteFile(w.recipe(), []byte(worldRecipe+published), 0o644); err != nil {
		t.Fatal(err)
	}
	first := w.shop(t, t.TempDir())
	if _, err := first.Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	order := w.order(filepath.Join(t.TempDir(), "depot"))
	want, err := first.Build(t.Context(), order)
	if err != nil {
		t.Fatal(err)
	}
	first.Shipped = w.shipping(t, first.Shipped)
	programs, err := first.PublishedPrograms(t.Context(), func(name string) {
		if name != "alone" {
			t.Errorf("it compiles %s", name)
		}
	})
	if err != nil || len(programs) != 1 {
		t.Fatalf("shipped recipes have %v, %v", programs, err)
	}
	dir := t.TempDir()
	if err := program.WritePackaged(dir, programs); err != nil {
		t.Fatal(err)
	}

	withoutCompiler(t)
	installed := w.shop(t, t.TempDir())
	warned := ""
	installed.Packaged, err = program.OpenPackaged(dir)
	if err != nil {
		t.Fatal(err)
	}
	order.Depot = filepath.Join(t.TempDir(), "depot")
	got, err := installed.Build(t.Context(), order)
	if err != nil {
		t.Fatal(err)
	}
	if got.Digest != want.Digest {
		t.Errorf("with the installed program it is %s, want %s", got.Digest, want.Digest)
	}

	packed, err := filepath.Glob(filepath.Join(dir, "*.zst"))
	if err != nil || len(packed) != 1 {
		t.Fatalf("packed are %v, %v", packed, err)
	}
	if err := os.Truncate(packed[0], 100); err != nil {
		t.Fatal(err)
	}
	damaged := w.shop(t, t.TempDir())
	damaged.Packaged = installed.Packaged
	damaged.Watch = func(e builder.Event) {
		if e.Warning {
			warned += e.Text
		}
	}
	_, err = damaged.Build(t.Context(), order)
	if err == nil || !strings.Contains(err.Error(), "cannot compile alone") {
		t.Errorf("with a damaged program: %v", err)
	}
	if !strings.Contains(warned, "reinstall roost-programs") {
		t.Errorf("the warning is %q", warned)
	}
}

// shipping returns shipped files that have the recipe of the world, and its lock.
func (w *world) shipping(t *testing.T, shipped fs.FS) fs.FS {
	t.Helper()
	files := maps.Clone(shipped.(fstest.MapFS))
	for name, file := range map[string]string{"small.yaml": w.recipe(), "small.lock": builder.LockPath(w.recipe())} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		files[name] = &fstest.MapFile{Data: text}
	}
	return files
}

// TestSharedPrograms compiles a program on one computer, and builds the same release with it on another, where Go
// compiles nothing of published modules. Who does not trust its key has to compile it.
func TestSharedPrograms(t *testing.T) {
	w := newWorld(t)
	if err := os.WriteFile(w.recipe(), []byte(worldRecipe+published), 0o644); err != nil {
		t.Fatal(err)
	}
	first := w.shop(t, t.TempDir())
	if _, err := first.Lock(t.Context(), w.recipe(), false); err != nil {
		t.Fatal(err)
	}
	shared := "docker://" + depottest.Locked(t) + "/team/programs"
	order := w.order(filepath.Join(t.TempDir(), "depot"))
	order.Programs = builder.RemoteCache{From: shared, To: shared}
	want, err := first.Build(t.Context(), order)
	if err != nil {
		t.Fatal(err)
	}

	withoutCompiler(t)
	order.Programs.To = ""
	order.Depot = filepath.Join(t.TempDir(), "depot")
	got, err := w.shop(t, t.TempDir()).Build(t.Context(), order)
	if err != nil {
		t.Fatal(err)
	}
	if got.Digest != want.Digest {
		t.Errorf("with the shared program it is %s, want %s", got.Digest, want.Digest)
	}

	stranger := filepath.Join(t.TempDir(), "keys")
	if err := keys.Init(stranger, "Stranger"); err != nil {
		t.Fatal(err)
	}
	order.Keys, err = keys.Open(stranger)
	if err != nil {
		t.Fatal(err)
	}
	order.Depot = ""
	shop := w.shop(t, t.TempDir())
	warned := ""
	shop.Watch = func(e builder.Event) {
		if e.Warning {
			warned += e.Text
		}
	}
	if _, err := shop.Build(t.Context(), order); err == nil || !strings.Contains(err.Error(), "cannot compile alone") {
		t.Errorf("a stranger's program was taken: %v", err)
	}
	if !strings.Contains(warned, "no trusted key has signed it") {
		t.Errorf("the warning is %q", warned)
	}
	order.Programs.Keys = []*ecdsa.PublicKey{w.set.Release().Public().(*ecdsa.PublicKey)}
	if _, err := w.shop(t, t.TempDir()).Build(t.Context(), order); err != nil {
		t.Errorf("whose key is trusted: %v", err)
	}
}
