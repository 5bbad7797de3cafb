// Package test has the lint rules for the entire tree. Its subdirectories hold scripts that drive the roost command,
// simulations and end-to-end scenarios.
package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"
)

// mayWrite names the package that writes each kind of record in the site's store. A record that holds fields of several
// managers has a function in package store for each of them; its table is its first writer's.
var mayWrite = map[string]string{
	"Hosts":         "appliance/manager/host/enroll", // a machine until it is a host, and its removal
	"Forget":        "appliance/manager/host/enroll",
	"FirstConfig":   "appliance/manager/host/enroll",
	"SetOverrides":  "appliance/manager/host/enroll",
	"Inventories":   "appliance/manager/host/enroll",
	"Observe":       "appliance/manager/host", // from the first report on
	"SetLastSeen":   "appliance/manager/host",
	"SetTarget":     "appliance/manager/software",
	"SetCurrent":    "appliance/manager/software",
	"Updates":       "appliance/manager/software",
	"ReleaseKeys":   "appliance/manager/software",
	"Releases":      "appliance/manager/software",
	"Sites":         "appliance/control",
	"SetOperators":  "appliance/trust",
	"SetURLs":       "appliance/trust",
	"Operators":     "appliance/trust",
	"Retirements":   "appliance/trust",
	"Alarms":        "appliance/manager/fault", // other managers report their conditions through Tx.Reconcile
	"Configs":       "appliance/manager/config",
	"Differences":   "appliance/manager/config",
	"HostHistories": "appliance/manager/config",
	"SiteRevisions": "appliance/manager/config",
	"Fences":        "appliance/manager/service/fence",
	"Guards":        "appliance/manager/service/fence",
	"DataBackups":   "appliance/backup/data",
	"ServiceGroups": "appliance/manager/service/group",
	"Votes":         "appliance/manager/service/quorum",
	"Placements":    "appliance/manager/service",

	"ApplicationRemovals": "appliance/manager/config",
}

// source is one Go file of ours.
type source struct {
	path string // from the root of the tree
	pkg  string // directory, "main" for the root
	test bool
	file *ast.File
	set  *token.FileSet
}

// sources returns all files. Tests share them, and must not modify them.
func sources(t *testing.T) []source {
	t.Helper()
	all, err := parsedTree()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) == 0 {
		t.Fatal("found no source")
	}
	return all
}

var parsedTree = sync.OnceValues(parseTree)

func parseTree() ([]source, error) {
	var all []source
	root := ".."
	walk := func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name := d.Name()
		if d.IsDir() && p != root && (strings.HasPrefix(name, ".") || name == "testdata" || name == "out" ||
			isModule(p)) {
			return filepath.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(name, ".go") {
			return nil
		}
		set := token.NewFileSet()
		f, err := parser.ParseFile(set, p, nil, parser.ParseComments)
		if err != nil {
			return err
		}
		rel := filepath.ToSlash(strings.TrimPrefix(p, root+"/"))
		pkg := path.Dir(rel)
		if pkg == "." {
			pkg = "main"
		}
		all = append(all, source{path: rel, pkg: pkg, test: strings.HasSuffix(name, "_test.go"), file: f, set: set})
		return nil
	}
	err := filepath.WalkDir(root, walk)
	return all, err
}

// isModule reports whether a directory below the root is a Go module of its own (tools and stubs).
func isModule(dir string) bool {
	found, err := filepath.Glob(filepath.Join(dir, "go.mod"))
	return err == nil && len(found) > 0
}

// TestWriters checks that each kind of record has one writer.
func TestWriters(t *testing.T) {
	wrote := map[string]bool{}
	for _, s := range sources(t) {
		isFake := strings.HasSuffix(s.pkg, "test")
		if s.test || isFake || s.pkg == "appliance/store" {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			what := written(n)
			if what == "" {
				return true
			}
			wrote[what] = true
			if mayWrite[what] != s.pkg {
				t.Errorf("%s: package %s may not write by store.%s; %s does", s.path, s.pkg, what, mayWrite[what])
			}
			return true
		})
	}
	for what, pkg := range mayWrite {
		if !wrote[what] {
			t.Errorf("package %s never writes by store.%s: remove the entry", pkg, what)
		}
	}
}

// written returns what a call writes: the table of store.Table().Put and its like, or the function of package store
// that is called with a transaction and is no table; empty for other nodes.
func written(n ast.Node) string {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return ""
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return ""
	}
	if table, ok := method.X.(*ast.CallExpr); ok &&
		slices.Contains([]string{"Put", "PutAs", "Delete"}, method.Sel.Name) {
		return ofStore(table.Fun)
	}
	if name := ofStore(call.Fun); mayWrite[name] != "" && len(call.Args) > 0 {
		return name
	}
	return ""
}

// ofStore returns the name that an expression selects from package store.
func ofStore(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok {
		if x, ok := s.X.(*ast.Ident); ok && x.Name == "store" {
			return s.Sel.Name
		}
	}
	return ""
}

const (
	maxColumns = 120
	longString = 80 // bytes
)

// TestColumns checks the width of lines, with tabs of four columns. A long string stays whole, so that people
// find the message that they search for; its lines may be wider, and so may a table of long strings. Examples in
// comments are laid out by hand.
func TestColumns(t *testing.T) {
	for _, s := range sources(t) {
		text, err := os.ReadFile(filepath.Join("..", s.path))
		if err != nil {
			t.Fatal(err)
		}
		byHand := map[int]bool{}
		spare := func(n ast.Node) {
			for line := s.set.Position(n.Pos()).Line; line <= s.set.Position(n.End()).Line; line++ {
				byHand[line] = true
			}
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.BasicLit:
				if len(n.Value) > longString || strings.Contains(n.Value, "\n") {
					spare(n)
				}
			case *ast.CompositeLit:
				if slices.ContainsFunc(n.Elts, isLongPair) {
					spare(n)
				}
			}
			return true
		})
		for i, line := range strings.Split(string(text), "\n") {
			width := utf8.RuneCountInString(line) + 3*strings.Count(line, "\t")
			if width > maxColumns && !byHand[i+1] && !strings.HasPrefix(strings.TrimSpace(line), "//\t") {
				t.Errorf("%s:%d: %d columns, at most %d", s.path, i+1, width, maxColumns)
			}
		}
	}
}

func isLongPair(element ast.Expr) bool {
	pair, ok := element.(*ast.KeyValueExpr)
	if !ok {
		return false
	}
	key, ok := pair.Key.(*ast.BasicLit)
	value, both := pair.Value.(*ast.BasicLit)
	return ok && (len(key.Value) > longString || both && len(key.Value)+len(value.Value) > longString)
}

// TestNoInit rejects init functions and catch-all package names.
func TestNoInit(t *testing.T) {
	for _, s := range sources(t) {
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name == "init" {
				t.Errorf("%s: init function; wire by hand in one visible order", s.path)
			}
		}
		for _, drawer := range []string{"util", "utils", "common", "helpers", "types", "base", "misc"} {
			if path.Base(s.pkg) == drawer {
				t.Errorf("%s: a package named %s has no subject", s.path, drawer)
			}
		}
	}
}
