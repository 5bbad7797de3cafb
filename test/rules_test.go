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
	"sort"
	"strconv"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"
)

// mayWrite says which package writes what in the site's store. A record that holds fields of several managers has a
// function in package store for each of them; its table is its first writer's.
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
	"Releases":      "appliance/manager/software",
	"Sites":         "appliance/control",
	"SetOperators":  "appliance/trust",
	"SetURLs":       "appliance/trust",
	"Operators":     "appliance/trust",
	"Alarms":        "appliance/manager/fault", // other managers report their conditions through Tx.Reconcile
	"Configs":       "appliance/manager/config",
	"Differences":   "appliance/manager/config",
	"SiteRevisions": "appliance/manager/config",
	"Fences":        "appliance/manager/service/fence",
	"Guards":        "appliance/manager/service/fence",
	"ServiceGroups": "appliance/manager/service/group",
	"Votes":         "appliance/manager/service/quorum",
	"Placements":    "appliance/manager/service",
}

const module = "roost"

// universal is the one package that every package may import.
const universal = "images/sleep"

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

// TestImports checks that imports between our packages follow mayImport, and that every permission is used.
func TestImports(t *testing.T) {
	used := map[string]bool{} // package and pattern
	for _, s := range sources(t) {
		allowed, ok := rule(s.pkg)
		if !ok {
			t.Errorf("%s: package %s has no import rule; add it to mayImport or move the file", s.path, s.pkg)
			continue
		}
		for _, spec := range s.file.Imports {
			name, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				t.Fatal(err)
			}
			target, ours := strings.CutPrefix(name, module+"/")
			fake := strings.HasSuffix(s.pkg, "test")
			if !ours || target == s.pkg || target == universal || (s.test || fake) && testMay(s.pkg, target) {
				continue
			}
			if !slices.ContainsFunc(allowed, func(a string) bool { return covers(a, target) }) {
				t.Errorf("%s: package %s may not import %s", s.path, s.pkg, target)
			}
			for _, a := range allowed {
				used[entry(s.pkg)+" "+a] = used[entry(s.pkg)+" "+a] || covers(a, target)
			}
		}
	}
	for pkg, allowed := range mayImport {
		for _, a := range allowed {
			if !used[pkg+" "+a] && a != "..." {
				t.Errorf("package %s imports nothing of %s: take the permission away", pkg, a)
			}
		}
	}
}

// testMay allows a test the fakes and corpora of other packages (xxxtest beside xxx), and what makes releases and
// certificates.
func testMay(pkg, target string) bool {
	return target == "appliance/api/certificate" || strings.HasPrefix(target, "images/") ||
		strings.HasSuffix(target, "test") || strings.HasPrefix(target, pkg+"/") || target == "test/scenario"
}

// rule finds the entry of a package: its own, or the longest /... above it.
func rule(pkg string) ([]string, bool) {
	if parent, fake := strings.CutSuffix(pkg, "/"+path.Base(path.Dir(pkg))+"test"); fake {
		allowed, ok := rule(parent) // a fake beside what it fakes
		return append([]string{parent}, allowed...), ok
	}
	r, ok := mayImport[entry(pkg)]
	return r, ok
}

// entry returns the key of mayImport that holds for a package.
func entry(pkg string) string {
	if _, ok := mayImport[pkg]; ok {
		return pkg
	}
	for dir := pkg; dir != "."; dir = path.Dir(dir) {
		if _, ok := mayImport[dir+"/..."]; ok {
			return dir + "/..."
		}
	}
	return ""
}

func covers(pattern, pkg string) bool {
	prefix, all := strings.CutSuffix(pattern, "...")
	if !all {
		return pattern == pkg
	}
	return strings.HasPrefix(pkg+"/", prefix)
}

// TestWriters checks that each kind of record has one writer.
func TestWriters(t *testing.T) {
	wrote := map[string]bool{}
	for _, s := range sources(t) {
		if s.test || s.pkg == "appliance/store" {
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
			t.Errorf("package %s never writes by store.%s: take the permission away", pkg, what)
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

// TestImportRule checks that the rule detects known violations.
func TestImportRule(t *testing.T) {
	for _, test := range []struct {
		pkg, target string
		want        bool
	}{
		{"images", "builder", false},
		{"images/disk", "updater/slot", false},
		{"updater/slot", "images/disk", true},
		{"appliance/manager/host", "appliance/manager/software", false},
		{"appliance/initrd", "appliance/store", false},
		{"pxe/dhcp", "pxe/lease", true},
		{"pxe", "appliance/api", false},
		{"updater/boot/boottest", "updater/boot", true},
		{"updater/boot/boottest", "appliance/api", false},
		{"main", "pxe", true},
	} {
		allowed, ok := rule(test.pkg)
		if !ok {
			t.Fatalf("no rule for %s", test.pkg)
		}
		if got := slices.ContainsFunc(allowed, func(a string) bool {
			return covers(a, test.target)
		}); got != test.want {
			t.Errorf("%s may import %s: %v, want %v", test.pkg, test.target, got, test.want)
		}
	}
}

// Limits measured in the code bases we hold up as models.
const (
	maxFunctionLines = 120
	p90FunctionLines = 40
	maxFileLines     = 800
	maxColumns       = 120
	longString       = 80 // bytes
	maxExported      = 50
	maxChain         = 10 // main, command, seed, control, server, enroll, trust, store, api, spec
)

// vocabulary packages hold types, their parsing and validation, and nothing that acts. Their exported names are
// not limited: each is a term of the API, and a limit made names worse.
var vocabulary = []string{"appliance/api", "appliance/spec", "images"}

// TestBudget checks sizes: functions, files, exported names.
func TestBudget(t *testing.T) {
	exported := map[string]int{}
	var lengths []int
	for _, s := range sources(t) {
		line := func(p token.Pos) int { return s.set.Position(p).Line }
		if n := line(s.file.FileEnd); n > maxFileLines {
			t.Errorf("%s: %d lines, at most %d", s.path, n, maxFileLines)
		}
		for _, d := range s.file.Decls {
			f, ok := d.(*ast.FuncDecl)
			if ok {
				n := line(f.End()) - line(f.Pos()) + 1
				if !s.test {
					lengths = append(lengths, n)
				}
				if n > maxFunctionLines {
					t.Errorf("%s: function %s has %d lines, at most %d", s.path, f.Name.Name, n, maxFunctionLines)
				}
			}
			if !s.test {
				exported[s.pkg] += exportedNames(d)
			}
		}
	}
	for pkg, n := range exported {
		if n > maxExported && !slices.Contains(vocabulary, pkg) {
			t.Errorf("package %s exports %d names, at most %d", pkg, n, maxExported)
		}
	}
	sort.Ints(lengths)
	if p90 := lengths[len(lengths)*9/10]; p90 > p90FunctionLines {
		t.Errorf("nine of ten functions have up to %d lines, at most %d", p90, p90FunctionLines)
	}
}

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

// exportedNames counts top-level exported names; constants of one block that share a type count once, methods not.
func exportedNames(d ast.Decl) int {
	switch d := d.(type) {
	case *ast.FuncDecl:
		if d.Recv == nil && d.Name.IsExported() {
			return 1
		}
	case *ast.GenDecl:
		n := 0
		for _, spec := range d.Specs {
			switch spec := spec.(type) {
			case *ast.TypeSpec:
				if spec.Name.IsExported() {
					n++
				}
			case *ast.ValueSpec:
				if d.Tok == token.VAR && spec.Names[0].IsExported() {
					n += len(spec.Names)
				}
			}
		}
		if d.Tok == token.CONST && n == 0 && len(d.Specs) > 0 && anyExported(d) {
			n = 1
		}
		return n
	}
	return 0
}

func anyExported(d *ast.GenDecl) bool {
	return slices.ContainsFunc(d.Specs, func(s ast.Spec) bool {
		v, ok := s.(*ast.ValueSpec)
		return ok && slices.ContainsFunc(v.Names, func(n *ast.Ident) bool { return n.IsExported() })
	})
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

// TestChain checks that the longest import path inside the module stays short.
func TestChain(t *testing.T) {
	imports := map[string][]string{}
	for _, s := range sources(t) {
		if s.test {
			continue
		}
		imports[s.pkg] = append(imports[s.pkg], "")
		for _, spec := range s.file.Imports {
			if target, ours := strings.CutPrefix(strings.Trim(spec.Path.Value, `"`), module+"/"); ours {
				imports[s.pkg] = append(imports[s.pkg], target)
			}
		}
	}
	depth := map[string]int{}
	var measure func(pkg string) int
	measure = func(pkg string) int {
		if d, ok := depth[pkg]; ok || pkg == "" {
			return d
		}
		d := 0
		for _, target := range imports[pkg] {
			d = max(d, measure(target))
		}
		depth[pkg] = d + 1
		return d + 1
	}
	for pkg := range imports {
		if d := measure(pkg); d > maxChain {
			t.Errorf("import chain of %s is %d long, at most %d", pkg, d, maxChain)
		}
	}
}
