package test

import (
	"go/ast"
	"maps"
	"slices"
	"strings"
	"testing"
)

// directYAMLReaders lists the files that call the YAML parser without the limits of package userfile, with the reason.
var directYAMLReaders = map[string]string{
	"appliance/api/catalogue/catalogue.go":          "it reads embedded text",
	"appliance/command/packer/findings.go":          "it scans what Helm has parsed, whose CRDs exceed the limits",
	"appliance/component/application/helm/rules.go": "it runs in a sandbox with a memory limit; CRDs are large",
	"appliance/component/kubernetes/manifests.go":   "it reads embedded text",
	"appliance/rest/openapi.go":                     "it reads embedded text",
	"appliance/trust/site.go":                       "it converts JSON that the program has encoded",
	"builder/assemble/ids.go":                       "it reads embedded text",
	"builder/distribution/distribution.go":          "it reads embedded text",
	"builder/recipe/decode.go":                      "it searches a text within the limits for a second document",
	"builder/recipe/language.go":                    "it reads embedded text",
	"images/schema/table.go":                        "it converts JSON that the program has encoded",
	"images/schema/tags.go":                         "it reads the tags of fields",
	"images/userfile/write_yaml.go":                 "it converts JSON that the program has encoded",
	"images/userfile/yaml.go":                       "it applies the limits",
	"images/yamlerror/yamlerror.go":                 "it locates an error in a text within the limits",
}

// TestYAMLHasLimits checks that no new code parses a user's YAML without limits.
func TestYAMLHasLimits(t *testing.T) {
	stale := maps.Clone(directYAMLReaders)
	for _, s := range sources(t) {
		if s.test || strings.HasPrefix(s.path, "test/") {
			continue
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			call, isSelector := n.(*ast.SelectorExpr)
			if !isSelector || !slices.Contains([]string{"Unmarshal", "NewDecoder"}, call.Sel.Name) {
				return true
			}
			if pkg, isName := call.X.(*ast.Ident); isName && pkg.Name == "yaml" {
				delete(stale, s.path)
				if directYAMLReaders[s.path] == "" {
					t.Errorf("%s: use userfile.ParseYAML or userfile.UnmarshalYAML", s.set.Position(n.Pos()))
				}
			}
			return true
		})
	}
	for path := range stale {
		t.Errorf("%s no longer calls the parser; remove it from the list", path)
	}
}
