package program

import (
	"bytes"
	"debug/buildinfo"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCarried has an executable carry two programs: it runs as before, its build information can be read, and a
// computer with neither sources nor Go takes from it the very bytes that were compiled.
func TestCarried(t *testing.T) {
	dir := module(t)
	cache := openCache(t)
	write(t, filepath.Join(dir, "cmd/other/main.go"), "package main\n\nfunc main() { println(\"other\") }\n")
	programs := map[Source]*Binary{}
	texts := map[string][]byte{}
	for _, name := range []string{"./cmd/hello", "./cmd/other"} {
		s := Source{Module: dir, Package: name, Architecture: "amd64"}
		b, err := Compile(t.Context(), cache, s)
		if err != nil {
			t.Fatal(err)
		}
		texts[name], err = os.ReadFile(b.Path)
		if err != nil {
			t.Fatal(err)
		}
		programs[s] = b
	}
	executable := filepath.Join(t.TempDir(), "carrier")
	if err := os.WriteFile(executable, texts["./cmd/hello"], 0o755); err != nil {
		t.Fatal(err)
	}
	if c, err := OpenEmbedded(executable); err != nil || !c.Empty() {
		t.Fatalf("before it carries any: %+v, %v", c, err)
	}
	if err := Embed(executable, programs); err != nil {
		t.Fatal(err)
	}
	if said, ok := call(t, executable, "carrier"); !ok || said != "hello" {
		t.Errorf("it says %q", said)
	}
	if info, err := buildinfo.ReadFile(executable); err != nil || info.Main.Path != "roost" {
		t.Errorf("build information %+v, %v", info, err)
	}
	if err := Embed(executable, programs); err == nil {
		t.Error("it carries programs twice")
	}

	carried, err := OpenEmbedded(executable)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", t.TempDir())
	same := func(s Source) {
		t.Helper()
		empty := openCache(t)
		for range 2 { // the second comes from the cache
			b, err := Compile(t.Context(), empty, s)
			if err != nil {
				t.Fatal(err)
			}
			made := programs[Source{Module: dir, Package: s.Package, Architecture: s.Architecture}]
			if got, err := os.ReadFile(b.Path); err != nil || !bytes.Equal(got, texts[s.Package]) ||
				b.Source != made.Source || b.Toolchain != made.Toolchain {
				t.Errorf("%s is not what was compiled: %+v, %v", s.Package, b, err)
			}
		}
	}
	for name := range texts {
		same(Source{Package: name, Architecture: "amd64", Embedded: carried})
		// the same sources need no compiler
		same(Source{Module: dir, Package: name, Architecture: "amd64", Embedded: carried})
	}
	write(t, filepath.Join(dir, "cmd/hello/more.go"), "package main\n")
	if _, err := Compile(t.Context(), openCache(t), Source{Module: dir, Package: "./cmd/hello", Architecture: "amd64",
		Embedded: carried}); !errors.Is(err, errNoGo) {
		t.Errorf("changed sources without Go: %v", err)
	}
	for _, none := range []Source{{Package: "./cmd/none", Architecture: "amd64", Embedded: carried},
		{Package: "./cmd/hello", Architecture: "arm64", Embedded: carried}, {Package: "./cmd/hello"}} {
		if _, err := Compile(t.Context(), openCache(t), none); err == nil ||
			!strings.Contains(err.Error(), "not embedded in this roost") {
			t.Errorf("%+v: %v", none, err)
		}
	}
}

// TestCarriedDamaged changes a byte in each part of what is carried: no other program comes out of it.
func TestCarriedDamaged(t *testing.T) {
	dir := module(t)
	cache := openCache(t)
	s := Source{Module: dir, Package: "./cmd/hello", Architecture: "amd64"}
	b, err := Compile(t.Context(), cache, s)
	if err != nil {
		t.Fatal(err)
	}
	plain, err := os.ReadFile(b.Path)
	if err != nil {
		t.Fatal(err)
	}
	executable := filepath.Join(t.TempDir(), "carrier")
	if err := os.WriteFile(executable, plain, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := Embed(executable, map[Source]*Binary{s: b}); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(executable)
	if err != nil {
		t.Fatal(err)
	}
	for at := len(plain); at < len(whole); at += max(1, (len(whole)-len(plain))/100) {
		whole[at] ^= 0x40
		if err := os.WriteFile(executable, whole, 0o755); err != nil {
			t.Fatal(err)
		}
		whole[at] ^= 0x40
		carried, err := OpenEmbedded(executable)
		if err != nil || carried.Empty() {
			continue
		}
		got, err := Compile(
			t.Context(),
			openCache(t),
			Source{Package: s.Package, Architecture: s.Architecture, Embedded: carried},
		)
		if err != nil {
			continue
		}
		if text, err := os.ReadFile(got.Path); err != nil || !bytes.Equal(text, plain) {
			t.Fatalf("with byte %d changed it gives another program, %v", at, err)
		}
	}
}
