package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"roost/images/keys"
)

func newKeys(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := keys.Init(dir, "Test"); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestDistFailures checks that invalid arguments fail before the compiler runs, and that no failure leaves a file.
// The scenario quickstart/dist has the successful run.
func TestDistFailures(t *testing.T) {
	t.Setenv("PATH", "")
	set := newKeys(t)
	parent := t.TempDir()
	for want, change := range map[string]func(*dist){
		"KEYS=DIR":             func(d *dist) { d.keys = "" },
		"VERSION=":             func(d *dist) { d.version = "" },
		"cannot open key set":  func(d *dist) { d.keys = filepath.Join(parent, "keys") },
		`version "v1"`:         func(d *dist) { d.version = "v1" },
		`version "1-rc1"`:      func(d *dist) { d.version = "1-rc1" },
		`version "1/2"`:        func(d *dist) { d.version = "1/2" },
		`recipes []`:           func(d *dist) { d.recipes = nil },
		`recipes ["egde"]`:     func(d *dist) { d.recipes = []string{"egde"} },
		`for "macos"`:          func(d *dist) { d.clients = []string{"macos"} },
		"it exists":            func(d *dist) { d.dir = set },
		"cannot compile roost": func(*dist) {},
	} {
		d := dist{dir: filepath.Join(parent, "dist"), keys: set, version: "1.0.0~rc1", recipes: []string{"edge"}}
		change(&d)
		if err := makeDist(t.Context(), d); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
		if left, err := os.ReadDir(parent); err != nil || len(left) > 0 {
			t.Fatalf("%s: left %v, %v", want, left, err)
		}
	}
}

func TestKeysAmongSources(t *testing.T) {
	if err := checkOutsideSources("../../recipes/keys"); err == nil || !strings.Contains(err.Error(), "move it") {
		t.Errorf("got %v", err)
	}
}

// TestChecksums verifies intact and modified files with stock tools.
func TestChecksums(t *testing.T) {
	set, err := keys.Open(newKeys(t))
	if err != nil {
		t.Fatal(err)
	}
	for edit, valid := range map[string]bool{"true": true, "echo >>keys/db.cer": false, "sed -i 1d SHA256SUMS": false} {
		dir := t.TempDir()
		if err := set.Export(filepath.Join(dir, "keys")); err != nil {
			t.Fatal(err)
		}
		if err := writeChecksums(dir, set.Release()); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("sh", "-ec", edit+`
			openssl dgst -sha256 -verify keys/release.pub -signature SHA256SUMS.sig SHA256SUMS
			sha256sum --check --strict SHA256SUMS`)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); (err == nil) != valid {
			t.Errorf("after %s: %v\n%s", edit, err, out)
		}
	}
}
