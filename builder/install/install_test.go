package main

import (
	"bytes"
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"roost/builder"
	"roost/builder/archive"
	"roost/builder/program"
	"roost/recipes"
)

// TestPackage makes the Debian package and unpacks it: roost needs no library, carries the very bytes that a build
// from source gives, and has its completions and manual pages beside it.
func TestPackage(t *testing.T) {
	t.Setenv("ROOST_CACHE", t.TempDir())
	t.Setenv("DPKG_DEB_COMPRESSOR_TYPE", "none") // xz would take most of the time; the scenario first-hour has it
	dir := t.TempDir()
	if _, err := makePackage(t.Context(), dir, ""); err != nil {
		t.Fatal(err)
	}
	packages, err := filepath.Glob(filepath.Join(dir, "roost_*_"+architecture+".deb"))
	if err != nil || len(packages) != 1 {
		t.Fatalf("made %v, %v", packages, err)
	}
	said := func(name string, args ...string) string {
		t.Helper()
		out, err := exec.Command(name, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s %v: %v: %s", name, args, err, out)
		}
		return string(out)
	}
	if depends := said("dpkg-deb", "--field", packages[0], "Depends"); depends != "ca-certificates, uidmap\n" {
		t.Errorf("it depends on %s", depends)
	}
	tree := filepath.Join(dir, "tree")
	said("dpkg-deb", "--extract", packages[0], tree)
	for _, name := range []string{
		"share/man/man1/roost.1.gz", "share/man/man1/roost-build.1.gz", "share/bash-completion/completions/roost",
		"share/doc/roost/copyright", "share/doc/roost/README.md", "share/doc/roost/docs/build/images.md",
		"share/doc/roost/changelog.gz", "share/roost/apparmor", "share/fish/vendor_completions.d/roost.fish",
		"share/zsh/vendor-completions/_roost", "lib/systemd/system/roost-hub.service",
	} {
		if info, err := os.Stat(filepath.Join(tree, "usr", name)); err != nil || info.Size() < 100 ||
			info.Mode() != 0o644 {
			t.Errorf("%s: %+v, %v", name, info, err)
		}
	}

	roost := filepath.Join(tree, "usr/bin/roost")
	f, err := elf.Open(roost)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if f.Section(".interp") != nil {
		t.Error("roost is linked dynamically")
	}
	if list := said(roost, "recipe", "list"); !strings.Contains(list, "edge ") {
		t.Errorf("it lists %s", list)
	}
	checkCarried(t, roost)
}

// checkCarried compares each program that roost carries with what its sources give.
func checkCarried(t *testing.T, roost string) {
	carried, err := program.OpenEmbedded(roost)
	if err != nil {
		t.Fatal(err)
	}
	own, err := builder.OwnPrograms(recipes.FS())
	if err != nil || len(own) < 3 {
		t.Fatalf("images need %v, %v", own, err)
	}
	module, err := program.FindModule(".")
	if err != nil {
		t.Fatal(err)
	}
	for _, pkg := range own {
		var made [2][]byte
		for i, s := range []program.Source{{Embedded: carried}, {Module: module}} {
			cache, err := archive.OpenCache(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			defer cache.Close()
			s.Package = pkg
			s.Architecture = architecture
			b, err := program.Compile(t.Context(), cache, s)
			if err != nil {
				t.Fatal(err)
			}
			made[i], err = os.ReadFile(b.Path)
			if err != nil {
				t.Fatal(err)
			}
		}
		if !bytes.Equal(made[0], made[1]) {
			t.Errorf("%s is not what its sources give", pkg)
		}
	}
}

// TestInstall: who may not write there is told before anything is compiled.
func TestInstall(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := install(t.Context(), file); err == nil || !strings.Contains(err.Error(), "make install") {
		t.Errorf("got %v", err)
	}
}

func TestDebianVersion(t *testing.T) {
	for version, want := range map[string]string{
		"(devel)": "0.0.0~0devel", "v1.2.3": "1.2.3",
		"v0.0.0-20261220081451-9e132bedb6dd+dirty": "0.0.0~20261220081451-9e132bedb6dd+dirty",
	} {
		got := debianVersion(version)
		if got != want {
			t.Errorf("%s becomes %s", version, got)
		}
		if out, err := exec.Command("dpkg", "--validate-version", got).CombinedOutput(); err != nil {
			t.Errorf("%s: %v: %s", got, err, out)
		}
	}
	for older, newer := range map[string]string{"(devel)": "v0.0.0-2026", "v0.0.0-2026": "v0.0.0"} {
		if err := exec.Command("dpkg", "--compare-versions", debianVersion(older), "lt",
			debianVersion(newer)).Run(); err != nil {
			t.Errorf("%s is not older than %s: %v", older, newer, err)
		}
	}
}
