package program

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"roost/builder/archive"
)

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

func module(t *testing.T) string {
	dir := t.TempDir()
	write(t, filepath.Join(dir, "go.mod"), "module roost\n\ngo 1.26\n\ntoolchain "+runtime.Version()+"\n")
	write(t, filepath.Join(dir, "cmd/hello/main.go"), "package main\n\nfunc main() { println(\"hello\") }\n")
	return dir
}

func openCache(t *testing.T) *archive.Cache {
	c, err := archive.OpenCache(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// TestReproducible compiles one source in two directories with two caches and compares bytes.
func TestReproducible(t *testing.T) {
	var first []byte
	for range 2 {
		b, err := Compile(t.Context(), openCache(t), Source{Module: module(t), Package: "./cmd/hello",
			Architecture: "amd64"})
		if err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(b.Path)
		if err != nil || !bytes.HasPrefix(got, []byte("\x7fELF")) {
			t.Fatalf("no program: %v", err)
		}
		if first != nil && !bytes.Equal(first, got) {
			t.Error("two compilations differ")
		}
		first = got
	}
}

// TestUserSettings: what the user has set for Go makes no other program of the same sources.
func TestUserSettings(t *testing.T) {
	dir := module(t)
	write(t, filepath.Join(dir, "cmd/hello/other.go"),
		"//go:build other\n\npackage main\n\nfunc init() { println(\"other\") }\n")
	compile := func() []byte {
		t.Helper()
		b, err := Compile(t.Context(), openCache(t), Source{Module: dir, Package: "./cmd/hello", Architecture: "amd64"})
		if err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(b.Path)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}
	want := compile()
	for _, setting := range []string{"GOFLAGS=-tags=other", "GOFIPS140=latest"} {
		file := filepath.Join(t.TempDir(), "env")
		write(t, file, setting+"\n")
		t.Setenv("GOENV", file)
		if !bytes.Equal(compile(), want) {
			t.Errorf("go env -w %s makes another program", setting)
		}
	}
	t.Setenv("GOENV", "off")
	t.Setenv("GOFIPS140", "latest")
	t.Setenv("GOEXPERIMENT", "nodwarf5")
	if !bytes.Equal(compile(), want) {
		t.Error("GOFIPS140 and GOEXPERIMENT in the environment make another program")
	}
}

// TestDigestIgnoresTests edits a file below test: only the programs of Roost's images keep their digest.
func TestDigestIgnoresTests(t *testing.T) {
	for _, test := range []struct {
		module, pkg string
		same        bool
	}{
		{"roost", "./appliance/roostd", true},
		{"roost", "./test/guest", false},
		{"example.org/agent", "./appliance/agent", false},
	} {
		s := Source{Module: t.TempDir(), Package: test.pkg}
		write(t, filepath.Join(s.Module, "go.mod"), "module "+test.module+"\n")
		before, err := sourceDigest(s)
		if err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(s.Module, "test/e2e/site.go"), "package e2e\n")
		if after, err := sourceDigest(s); err != nil || (after == before) != test.same {
			t.Errorf("%s of %s: the digest went from %s to %s: %v", test.pkg, test.module, before, after, err)
		}
	}
}

func TestCacheFollowsSource(t *testing.T) {
	dir := module(t)
	cache := openCache(t)
	s := Source{Module: dir, Package: "./cmd/hello", Architecture: "amd64"}
	compile := func() string {
		b, err := Compile(t.Context(), cache, s)
		if err != nil {
			t.Fatal(err)
		}
		return b.Path
	}
	first := compile()
	write(t, filepath.Join(dir, "cmd/hello/main_test.go"), "package main\n")
	write(t, filepath.Join(dir, "README.md"), "words\n")
	write(t, filepath.Join(dir, "build.log"), "compiling\n")
	if again := compile(); again != first {
		t.Error("a change that no program sees was compiled")
	}
	write(t, filepath.Join(dir, "cmd/hello/more.go"), "package main\n\nvar more = 1\n")
	if changed := compile(); changed == first {
		t.Error("a change of the source was not compiled")
	}
}

// TestEditWhileCompiling saves a source after it was looked at and before the compiler reads it: the cache must not
// take the new program for that of the old source.
func TestEditWhileCompiling(t *testing.T) {
	real, err := exec.LookPath("go")
	if err != nil {
		t.Fatal(err)
	}
	dir := module(t)
	cache := openCache(t)
	bin := t.TempDir()
	source := filepath.Join(dir, "cmd/hello/main.go")
	old, err := os.ReadFile(source)
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(bin, "new"), strings.Replace(string(old), "hello", "edited", 1))
	write(t, filepath.Join(bin, "go"), "#!/bin/sh\nif [ \"$1\" = build ]; then mv "+bin+"/new "+source+
		" 2>/dev/null; fi\nexec "+real+" \"$@\"\n")
	if err := os.Chmod(filepath.Join(bin, "go"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", bin+":"+os.Getenv("PATH"))
	for _, want := range []string{"edited", "hello"} {
		b, err := Compile(t.Context(), cache, Source{Module: dir, Package: "./cmd/hello", Architecture: runtime.GOARCH})
		if err != nil {
			t.Fatal(err)
		}
		if got, _ := call(t, b.Path, "hello"); got != want {
			t.Errorf("the program says %q, want %q", got, want)
		}
		write(t, source, string(old))
	}
}

func TestCompileError(t *testing.T) {
	dir := module(t)
	write(t, filepath.Join(dir, "cmd/hello/main.go"), "package main\n\nfunc main() { missing() }\n")
	_, err := Compile(t.Context(), openCache(t), Source{Module: dir, Package: "./cmd/hello", Architecture: "amd64"})
	if err == nil || !strings.Contains(err.Error(), "undefined: missing") {
		t.Errorf("the compiler's words are lost: %v", err)
	}
}

// TestToolchain: only the toolchain that go.mod names compiles, whatever the go command is and is told; without it
// there is no program.
func TestToolchain(t *testing.T) {
	t.Setenv("GOTOOLCHAIN", "local")
	t.Setenv("GOPROXY", "off")
	t.Setenv("GOMODCACHE", t.TempDir())
	dir := module(t)
	s := Source{Module: dir, Package: "./cmd/hello", Architecture: "amd64"}
	if b, err := Compile(t.Context(), openCache(t), s); err != nil || b.Toolchain != runtime.Version() {
		t.Errorf("with the present toolchain: %+v, %v", b, err)
	}
	for line, want := range map[string]string{"toolchain go1.26.1\n": "go: download go1.26.1",
		"": "go get toolchain@"} {
		write(t, filepath.Join(dir, "go.mod"), "module roost\n\ngo 1.26\n\n"+line)
		if _, err := Compile(t.Context(), openCache(t), s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %q: got %v, want %q", line, err, want)
		}
	}
}

// TestCompileFullDisk fills the disk of temporary files and that of the compiler's cache, which has the go command miss
// packages of its own.
func TestCompileFullDisk(t *testing.T) {
	dir := module(t)
	cache := openCache(t)
	small := t.TempDir()
	if err := unix.Mount("roost-test", small, "tmpfs", 0, "size=64k"); err != nil {
		t.Skipf("needs the right to mount: %v", err)
	}
	defer unix.Unmount(small, unix.MNT_DETACH)
	for _, variable := range []string{"TMPDIR", "GOCACHE"} {
		t.Run(variable, func(t *testing.T) {
			t.Setenv(variable, small)
			_, err := Compile(t.Context(), cache, Source{Module: dir, Package: "./cmd/hello", Architecture: "amd64"})
			const want = "cannot compile ./cmd/hello: the disk of temporary files (TMPDIR) or of Go's build cache (GOCACHE) is full; free some space and run this again"
			if err == nil || !strings.HasPrefix(err.Error(), want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("got %v", err)
			}
		})
	}
	if _, err := Compile(t.Context(), cache, Source{Module: dir, Package: "./cmd/hello",
		Architecture: "amd64"}); err != nil {
		t.Errorf("with room: %v", err)
	}
}

func TestFindModule(t *testing.T) {
	dir := module(t)
	got, err := FindModule(t.TempDir(), filepath.Join(dir, "cmd/hello"))
	if err != nil || got != dir {
		t.Errorf("found %q, %v", got, err)
	}
	if _, err := FindModule(t.TempDir()); err == nil {
		t.Error("found sources in an empty directory")
	}
}
