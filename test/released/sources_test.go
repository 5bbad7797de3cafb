package released

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"os"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// addSources adds the names that no table of the product lists.
func (n names) addSources(t *testing.T) {
	values := parse(t, `appliance/api`)
	delete(values, "appliance/api/audit.go") // it only translates actions for display
	n.addLiterals("value", values)

	events := parse(t, `appliance/manager/fault(/notify)?`)
	n.addLiterals("event", events)
	each(events, func(block *ast.GenDecl) { // the kinds of event and of notification are two blocks of constants
		if kinds := literals(block); slices.Contains(kinds, "raised") || slices.Contains(kinds, "reminder") {
			for _, kind := range kinds {
				n.add("event", kind)
			}
		}
	})

	hub := parse(t, `appliance/hub`)
	n.addActions("audit", parse(t, `appliance/(api/vm.go|fleet|trust|(backup|component|control|manager)(/.*)?)`))
	n.addActions("refusal", parse(t, `appliance/server`))
	n.addActions("hub-audit", hub)
	each(hub, func(literal *ast.BasicLit) {
		if strings.HasPrefix(literal.Value, `"roost_hub_`) {
			n.add("hub-metric", literals(literal)...)
		}
	})

	// These sources declare what -o json prints, apart from the types of the REST APIs.
	for group, pattern := range map[string]string{
		"build":         `builder(/archive)?`,
		"command":       `.*/command(/(fleetplan|ledger))?|appliance/api/topology`,
		"diff":          `images/diff`,
		"image":         `images(/depot/depot.go)?`,
		"lab":           `appliance/lab/(bmc|machine).go`,
		"vulnerability": `images/vulnerability`,
	} {
		each(parse(t, pattern), func(declared *ast.StructType) {
			for _, field := range declared.Fields.List {
				if name := jsonName(field); name != "" {
					n.add("json", group, name)
				}
			}
		})
	}
}

// sources holds parsed files by path.
type sources map[string]*ast.File

// parse returns the files, other than tests, whose path or directory matches a regular expression.
func parse(t *testing.T, pattern string) sources {
	t.Helper()
	files := sources{}
	root := os.DirFS("../..")
	wanted := regexp.MustCompile(`^(` + pattern + `)$`)
	positions := token.NewFileSet()
	for _, top := range []string{"appliance", "builder", "images"} {
		err := fs.WalkDir(root, top, func(name string, _ fs.DirEntry, err error) error {
			product := path.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go")
			if err == nil && product && (wanted.MatchString(name) || wanted.MatchString(path.Dir(name))) {
				files[name], err = parser.ParseFile(positions, "../../"+name, nil, parser.SkipObjectResolution)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return files
}

// each visits all nodes of one type.
func each[N ast.Node](files sources, visit func(N)) {
	for _, file := range files {
		for node := range ast.Preorder(file) {
			if node, is := node.(N); is {
				visit(node)
			}
		}
	}
}

// literals returns the strings in a node that are not blank, without surrounding spaces.
func literals(root ast.Node) (out []string) {
	for node := range ast.Preorder(root) {
		if literal, is := node.(*ast.BasicLit); is && literal.Kind == token.STRING {
			if text, _ := strconv.Unquote(literal.Value); strings.TrimSpace(text) != "" {
				out = append(out, strings.TrimSpace(text))
			}
		}
	}
	return out
}

// addLiterals accepts any string in the files for a released name, so that the code around it is free to change.
func (n names) addLiterals(kind string, files sources) {
	for _, file := range files {
		for _, text := range literals(file) {
			if line := kind + " " + text; !n[line] {
				n[line] = false
			}
		}
	}
}

// addActions adds audit actions: the strings in calls of the audit functions, and the phrases that are given to a
// parameter, variable or field named action. Any other action must be added to namesFile by hand.
func (n names) addActions(kind string, files sources) {
	n.addLiterals(kind, files)
	phrase := regexp.MustCompile(`^[a-z]+( [\w'-]+)+$`)
	add := func(name string, value ast.Expr) {
		for _, text := range literals(value) {
			if strings.EqualFold(path.Ext("."+name), ".action") && phrase.MatchString(text) {
				n.add(kind, text)
			}
		}
	}
	positions := map[string][]int{ // of the action among the arguments, by the name of the function
		"audit": {0}, "Audit": {1}, "AuditAccess": {1}, "AuditEnrollment": {1}, "AuditResult": {1},
	}
	each(files, func(f *ast.FuncDecl) {
		var parameters []*ast.Ident
		for _, field := range f.Type.Params.List {
			parameters = append(parameters, field.Names...)
		}
		if i := slices.IndexFunc(parameters, func(p *ast.Ident) bool { return p.Name == "action" }); i >= 0 {
			positions[f.Name.Name] = append(positions[f.Name.Name], i)
		}
	})
	each(files, func(call *ast.CallExpr) {
		name := types.ExprString(call.Fun)
		name = name[strings.LastIndex(name, ".")+1:]
		for i, argument := range call.Args {
			if _, callback := argument.(*ast.FuncLit); !callback && slices.Contains(positions[name], i) {
				add("action", argument)
			}
		}
	})
	each(files, func(field *ast.KeyValueExpr) { add(types.ExprString(field.Key), field.Value) })
	each(files, func(assignment *ast.AssignStmt) {
		for i, value := range assignment.Rhs {
			add(types.ExprString(assignment.Lhs[i]), value)
		}
	})
}

func jsonName(field *ast.Field) string {
	if field.Tag == nil {
		return ""
	}
	name, _, _ := strings.Cut(reflect.StructTag(literals(field.Tag)[0]).Get("json"), ",")
	return strings.TrimPrefix(name, "-")
}
