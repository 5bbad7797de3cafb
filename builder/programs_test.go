package builder_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/builder/archive"
	"roost/builder/lock"
	"roost/builder/program"
	"roost/builder/recipe"
	"roost/test/scenario"
)

// TestProgramsReproducible compiles the programs of the shipped recipes with empty caches, and compares them
// with those of this computer's build cache. Kubernetes takes most of an hour, so it has a part of its own.
func TestProgramsReproducible(t *testing.T) {
	scenario.Require(t, "reproducible/kube", "reproducible/programs")
	common, err := archive.DefaultDir(os.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("../recipes/*.lock")
	if err != nil {
		t.Fatal(err)
	}
	compared := map[string]bool{} // by pin: recipes have programs in common
	for _, file := range files {
		r, l := loadLocked(t, file)
		for _, p := range r.Programs {
			pin, _ := l.Program(p.Name) // Roost's own programs have none
			if compared[fmt.Sprint(p.Name, pin)] || (p.Name == "kube") != scenario.Is("reproducible/kube") {
				continue
			}
			compared[fmt.Sprint(p.Name, pin)] = true
			t.Run(p.Name, func(t *testing.T) {
				want := compileInto(t, common, p, pin)
				t.Setenv("GOCACHE", t.TempDir())
				started := time.Now()
				got := compileInto(t, t.TempDir(), p, pin)
				scenario.Figure(t, p.Name+", compiled", time.Since(started).Round(time.Second).String())
				if sumSparse(t, got.Path) != sumSparse(t, want.Path) {
					t.Errorf("the program differs from %s", want.Path)
				}
			})
		}
	}
	if len(compared) == 0 {
		t.Error("no program was compared")
	}
}

// loadLocked reads a lock and the recipe beside it.
func loadLocked(t *testing.T, file string) (*recipe.Recipe, *lock.Lock) {
	t.Helper()
	r, err := recipe.Loader{}.Load(strings.TrimSuffix(file, ".lock") + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	data, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	l, err := lock.Decode(data)
	if err != nil {
		t.Fatal(err)
	}
	return r, l
}

// compileInto returns a program from the cache in dir, and compiles it if it is missing there.
func compileInto(t *testing.T, dir string, p recipe.Program, pin lock.Program) *program.Binary {
	t.Helper()
	cache, err := archive.OpenCache(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer cache.Close()
	var binary *program.Binary
	if _, published := p.Locked(); published {
		binary, err = program.Compiler{Cache: cache}.Compile(t.Context(), p, pin, "amd64")
	} else {
		var source string
		source, err = filepath.Abs("..")
		if err == nil {
			binary, err = program.Compile(t.Context(), cache,
				program.Source{Module: source, Package: p.Package, Architecture: "amd64"})
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return binary
}
