package program

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"roost/builder/recipe"
)

// writeSources writes the main package: the recipe's source text, or a dispatcher for the recipe's commands, which are
// copied next to it as packages with a function Main.
func (b *workspace) writeSources(p recipe.Program) error {
	if p.Main != "" {
		return b.write("main.go", p.Main)
	}
	if len(p.Commands) == 0 {
		return nil
	}
	for _, c := range p.Commands {
		if err := b.copyCommand(c); err != nil {
			return fmt.Errorf("command %s: %w", c, err)
		}
	}
	return b.write("main.go", dispatcher(p.Commands))
}

// dispatcher returns the source of a main package that runs the command named by argv[0] or by its first argument. The
// text is compiled into programs but is not part of their cache key, so it must not change.
func dispatcher(commands []string) string {
	names := make([]string, 0, len(commands))
	for _, c := range commands {
		names = append(names, commandName(c))
	}
	slices.Sort(names)
	var s strings.Builder
	s.WriteString("package main\n\nimport (\n\t\"os\"\n\t\"path/filepath\"\n\n")
	for i, name := range names {
		fmt.Fprintf(&s, "\tc%d %q\n", i, moduleName+"/commands/"+name)
	}
	s.WriteString(")\n\nfunc command(name string) func() {\n\tswitch name {\n")
	for i, name := range names {
		fmt.Fprintf(&s, "\tcase %q:\n\t\treturn c%d.Main\n", name, i)
	}
	fmt.Fprintf(&s, `	}
	return nil
}

func main() {
	run := command(filepath.Base(os.Args[0]))
	if run == nil && len(os.Args) > 1 {
		if run = command(os.Args[1]); run != nil {
			os.Args = os.Args[1:]
		}
	}
	if run == nil {
		os.Stderr.WriteString(%q)
		os.Exit(2)
	}
	run()
}
`, "call this program by one of its names, or with one as first argument: "+strings.Join(names, ", ")+"\n")
	return s.String()
}

// copyCommand copies a main package from its module and makes it importable.
func (b *workspace) copyCommand(pkg string) error {
	module := ""
	for path := range b.dirs {
		if inModule(pkg, path) && len(path) > len(module) {
			module = path
		}
	}
	if module == "" {
		return errors.New("none of the program's modules contains it")
	}
	dir := filepath.Join(b.dirs[module], filepath.FromSlash(strings.TrimPrefix(pkg, module)))
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("its module has no such directory: %w", err)
	}
	found := false
	for _, e := range entries {
		if !e.Type().IsRegular() || !strings.HasSuffix(e.Name(), ".go") || strings.HasSuffix(e.Name(), "_test.go") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			return err
		}
		changed, hasMain, err := asPackage(text)
		if err != nil {
			return fmt.Errorf("%s: %w", e.Name(), err)
		}
		if changed == nil {
			continue
		}
		found = found || hasMain
		if err := b.write("commands/"+commandName(pkg)+"/"+e.Name(), string(changed)); err != nil {
			return err
		}
	}
	if !found {
		return errors.New("it is not a command: it has no function main")
	}
	return nil
}

// asPackage converts a file of package main to package command, and renames main to Main. It returns nil for a file of
// another package, which a build excludes.
func asPackage(text []byte) (changed []byte, hasMain bool, err error) {
	set := token.NewFileSet()
	f, err := parser.ParseFile(set, "", text, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil {
		return nil, false, fmt.Errorf("cannot parse it: %w", err)
	}
	if f.Name.Name != "main" {
		return nil, false, nil
	}
	for _, group := range f.Comments {
		for _, c := range group.List {
			if strings.HasPrefix(c.Text, "//go:embed ") {
				return nil, false,
					errors.New("it embeds files, which cannot be copied; build it as a separate program, with package")
			}
		}
	}
	type edit struct {
		at   int
		text string
	}
	edits := []edit{{set.Position(f.Name.Pos()).Offset, "command"}}
	for _, d := range f.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Recv == nil && fn.Name.Name == "main" {
			edits = append(edits, edit{set.Position(fn.Name.Pos()).Offset, "Main"})
		}
	}
	for _, e := range slices.Backward(edits) {
		text = slices.Concat(text[:e.at], []byte(e.text), text[e.at+len("main"):])
	}
	return text, len(edits) > 1, nil
}
