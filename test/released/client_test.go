package released

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// entryPoints are the declarations that docs/operate/api.md shows, apart from the requests of the client.
const entryPoints = "client.Open client.(*Client).Close client.Local client.(Local).Available client.(Local).Notify " +
	"api.Raise api.Clear api.Log api.ListAlarms api.Problem api.(*Problem).Error api.(Kind).In"

// hostPaths matches the paths of the hosts' protocol. A host requests the OpenAPI document to test its network.
var hostPaths = regexp.MustCompile(`^/v1/(node/|enrolment|openapi\.json)`)

// addClient adds the Go names that a program needs to operate a site: the entry points, the requests of the client
// that are not part of the hosts' protocol, and the types that these use, with their fields and constants.
func (n names) addClient(t *testing.T) {
	all := parseDeclarations(t, `appliance/(api|client|spec)`)
	pending := strings.Fields(entryPoints)
	for name := range all {
		if method, is := strings.CutPrefix(name, "client.(*Client)."); is && ast.IsExported(method) {
			if paths := all.paths(name); len(paths) > 0 && !slices.ContainsFunc(paths, hostPaths.MatchString) {
				pending = append(pending, name)
			}
		}
	}
	for seen := map[string]bool{}; len(pending) > 0; pending = pending[1:] {
		name := pending[0]
		if seen[name] {
			continue
		}
		seen[name] = true
		switch d := all[name].(type) {
		case *ast.FuncDecl:
			removeNames(d.Type.Params)
			removeNames(d.Type.Results)
			n.add("go", name, types.ExprString(d.Type))
			pending = append(pending, usedTypes(name, d.Type)...)
		case *ast.TypeSpec:
			n.addType(name, d.Type, "")
			pending = slices.Concat(pending, usedTypes(name, d.Type), all.constantsOf(name))
		case *ast.ValueSpec:
			n.addConstant(name, d)
		}
	}
}

// declarations holds functions, methods, types and constants by names such as api.Host and client.(*Client).Hosts.
type declarations map[string]ast.Node

func parseDeclarations(t *testing.T, pattern string) declarations {
	all := declarations{}
	for _, file := range parse(t, pattern) {
		prefix := file.Name.Name + "."
		for _, declaration := range file.Decls {
			switch d := declaration.(type) {
			case *ast.FuncDecl:
				receiver := ""
				if d.Recv != nil {
					receiver = "(" + types.ExprString(d.Recv.List[0].Type) + ")."
				}
				all[prefix+receiver+d.Name.Name] = d
			case *ast.GenDecl:
				all.addBlock(prefix, d)
			}
		}
	}
	return all
}

func (all declarations) addBlock(prefix string, block *ast.GenDecl) {
	for _, spec := range block.Specs {
		if s, is := spec.(*ast.TypeSpec); is {
			all[prefix+s.Name.Name] = s
		} else if s, is := spec.(*ast.ValueSpec); is && block.Tok == token.CONST {
			for _, id := range s.Names {
				all[prefix+id.Name] = s
			}
		}
	}
}

// paths returns the paths of the API in a method of the client, and in the declarations of its package that it uses.
func (all declarations) paths(method string) (paths []string) {
	used := []string{method}
	for i := 0; i < len(used); i++ {
		paths = append(paths, literals(all[used[i]])...)
		for node := range ast.Preorder(all[used[i]]) {
			other := ""
			if s, is := node.(*ast.SelectorExpr); is && types.ExprString(s.X) == "c" {
				other = "client.(*Client)." + s.Sel.Name
			} else if id, is := node.(*ast.Ident); is && !id.IsExported() {
				other = "client." + id.Name
			}
			if all[other] != nil && !slices.Contains(used, other) {
				used = append(used, other)
			}
		}
	}
	return slices.DeleteFunc(paths, func(text string) bool { return !strings.HasPrefix(text, "/v1/") })
}

// constantsOf returns the names of the exported constants of a type.
func (all declarations) constantsOf(of string) (constants []string) {
	for name, declaration := range all {
		pkg, id, _ := strings.Cut(name, ".")
		s, is := declaration.(*ast.ValueSpec)
		if is && ast.IsExported(id) && s.Type != nil && pkg+"."+types.ExprString(s.Type) == of {
			constants = append(constants, name)
		}
	}
	return constants
}

// usedTypes returns the names of the exported types in the type of a declaration, other than those of its unexported
// fields.
func usedTypes(declaration string, of ast.Expr) (used []string) {
	pkg, _, _ := strings.Cut(declaration, ".")
	ast.Inspect(of, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.Field:
			if node.Names == nil || slices.ContainsFunc(node.Names, (*ast.Ident).IsExported) {
				used = append(used, usedTypes(declaration, node.Type)...)
			}
			return false
		case *ast.SelectorExpr:
			used = append(used, types.ExprString(node))
			return false
		case *ast.Ident:
			if node.IsExported() {
				used = append(used, pkg+"."+node.Name)
			}
		}
		return true
	})
	return used
}

// removeNames removes the names of parameters, on which no caller depends.
func removeNames(parameters *ast.FieldList) {
	if parameters == nil {
		return
	}
	var unnamed []*ast.Field
	for _, field := range parameters.List {
		unnamed = append(unnamed, slices.Repeat([]*ast.Field{{Type: field.Type}}, max(len(field.Names), 1))...)
	}
	parameters.List = unnamed
}

// addType adds a type or a field. Each field of a struct has its own line, so that the struct can grow.
func (n names) addType(name string, of ast.Expr, json string) {
	outer, _, hasStruct := strings.Cut(types.ExprString(of), "struct{")
	if !hasStruct {
		n.add("go", name, outer, json)
		return
	}
	n.add("go", name, outer+"struct", json)
	ast.Inspect(of, func(node ast.Node) bool {
		field, is := node.(*ast.Field)
		if !is {
			return true
		}
		if field.Names == nil {
			n.add("go", name, "embeds", types.ExprString(field.Type))
		}
		for _, id := range field.Names {
			if id.IsExported() {
				n.addType(name+"."+id.Name, field.Type, jsonName(field))
			}
		}
		return false
	})
}

// addConstant adds a constant. It includes the value of a one-word string, which is not a message.
func (n names) addConstant(name string, s *ast.ValueSpec) {
	words := []string{name, "const"}
	if s.Type != nil {
		words = append(words, types.ExprString(s.Type))
	}
	i := slices.IndexFunc(s.Names, func(id *ast.Ident) bool { return strings.HasSuffix(name, "."+id.Name) })
	if value := types.ExprString(s.Values[i]); value[0] == '"' && !strings.Contains(value, " ") {
		words = append(words, value)
	}
	n.add("go", words...)
}
