package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/builder/archive"
	"roost/builder/program"
)

// TestPrograms makes a package of a compiled program, unpacks it, and finds the program where an installed roost
// looks.
func TestPrograms(t *testing.T) {
	cache, err := archive.OpenCache(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer cache.Close()
	module, err := program.FindModule(".")
	if err != nil {
		t.Fatal(err)
	}
	s := program.Source{Module: module, Package: "./appliance/initrd", Architecture: architecture}
	b, err := program.Compile(t.Context(), cache, s)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	of := revision{"1.0", time.Unix(1e9, 0)}
	err = packPrograms(t.Context(), dir, of, map[*program.Binary]string{b: "initrd"})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "roost-programs_1.0_"+architecture+".deb")
	about, err := exec.Command("dpkg-deb", "--field", file, "Package", "Source", "Depends", "Enhances").Output()
	const want = "Package: roost-programs\nSource: roost\nDepends: roost\nEnhances: roost\n"
	if err != nil || string(about) != want {
		t.Errorf("it says %s, %v", about, err)
	}
	tree := filepath.Join(dir, "tree")
	if out, err := exec.Command("dpkg-deb", "--extract", file, tree).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	terms, err := os.ReadFile(filepath.Join(tree, "usr/share/doc/roost-programs/copyright"))
	if err != nil || !strings.Contains(string(terms), "golang.org/x/sys v") {
		t.Errorf("its terms are %.200s, %v", terms, err)
	}
	packaged, err := program.OpenPackaged(filepath.Join(tree, "usr/bin", program.PackagedDir))
	if err != nil {
		t.Fatal(err)
	}
	made, err := os.ReadFile(b.Path)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := packaged.Read(b.Source.Hex()); err != nil || !bytes.Equal(got, made) {
		t.Errorf("the program has %d bytes, %v", len(got), err)
	}
}
