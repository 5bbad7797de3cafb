package test

import (
	"errors"
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestPortable finds the usual reasons why roost no longer compiles for Windows or macOS, without compiling it: an
// import that needs Linux, and a name that our packages or package syscall do not declare there. It does not load
// other dependencies.
func TestPortable(t *testing.T) {
	for _, system := range []string{"windows", "darwin"} {
		l := &loader{t: t, target: build.Default, set: token.NewFileSet(), loaded: map[string]*types.Package{}}
		l.target.GOOS = system
		l.target.CgoEnabled = false
		root, err := exec.Command("go", "env", "GOROOT").Output() // -trimpath hides it from package build
		if err != nil {
			t.Fatal(err)
		}
		l.target.GOROOT = strings.TrimSpace(string(root))
		l.load("roost", "..")
		if l.loaded[module+"appliance/command"] == nil {
			t.Errorf("roost for %s has no commands", system)
		}
	}
}

// loader checks the types of packages for another system.
type loader struct {
	t      *testing.T
	target build.Context
	set    *token.FileSet
	loaded map[string]*types.Package
	chain  []string // of imports that leads to the current package
}

func (l *loader) fail(reason any) {
	l.t.Fatalf("roost does not compile for %s: %s: %v\nRemove an import, use images/filesystem, or move the code to a "+
		"file that only Linux compiles.", l.target.GOOS, strings.Join(l.chain, " → "), reason)
}

// Import implements [types.Importer].
func (l *loader) Import(name string) (*types.Package, error) {
	switch dir, ours := strings.CutPrefix(name, module); {
	case ours:
		return l.load(name, filepath.Join("..", dir)), nil
	case name == "syscall":
		return l.load(name, filepath.Join(l.target.GOROOT, "src", name)), nil
	case name == "golang.org/x/sys/unix" && l.target.GOOS == "windows", matches("github.com/vishvananda/...", name):
		l.fail("it imports " + name)
	}
	return nil, errors.ErrUnsupported // the checker then accepts every use of the package
}

func (l *loader) load(name, dir string) *types.Package {
	if l.loaded[name] != nil {
		return l.loaded[name]
	}
	l.chain = append(l.chain, name)
	found, err := l.target.ImportDir(dir, 0)
	if err != nil {
		l.fail(err)
	}
	var files []*ast.File
	for _, file := range found.GoFiles {
		parsed, err := parser.ParseFile(l.set, filepath.Join(dir, file), nil, parser.SkipObjectResolution)
		if err != nil {
			l.fail(err)
		}
		files = append(files, parsed)
	}
	config := types.Config{Importer: l, Error: func(err error) {
		// The name of a package that is not loaded may differ from its path, as in mmap-go or yaml/v3.
		word, undefined := strings.CutPrefix(err.(types.Error).Msg, "undefined: ")
		if undefined && !slices.ContainsFunc(found.Imports, func(i string) bool { return strings.Contains(i, word) }) {
			l.fail(err)
		}
	}}
	l.loaded[name], _ = config.Check(name, l.set, files, nil)
	l.chain = l.chain[:len(l.chain)-1]
	return l.loaded[name]
}
