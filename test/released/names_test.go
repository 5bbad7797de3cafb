package released

import (
	"encoding/json"
	"go/scanner"
	"go/token"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"roost/appliance/api/catalogue"
	"roost/appliance/server"
	"roost/images/schema"
)

// TestNames fails when a public name of the second release disappears from the product.
func TestNames(t *testing.T) {
	have := names{}
	have.addOpenAPI(t)
	have.addLiterals(t)
	for line := range strings.Lines(string(server.MetricsReference())) {
		columns := strings.Split(line, "|") // metric, labels, description
		have.add("metric", regexp.MustCompile(`\w+`).FindAllString(columns[1]+columns[2], -1)...)
	}
	for _, kind := range catalogue.All() {
		have.add("alarm", kind.ID)
	}
	for line := range strings.Lines(string(readFile(t, "testdata/names.txt"))) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' && !have[line] {
			t.Errorf("a released name is missing: %s", line)
		}
	}
}

// names is a set of lines in the format of testdata/names.txt.
type names map[string]bool

func (n names) add(kind string, words ...string) {
	n[kind+" "+strings.TrimSpace(strings.Join(words, " "))] = true
}

func (n names) addOpenAPI(t *testing.T) {
	type body struct {
		Content map[string]struct{ Schema *schema.Schema }
	}
	var document struct {
		Paths map[string]map[string]struct {
			OperationID string
			Access      string `json:"x-access"`
			Parameters  []struct{ Name string }
			RequestBody body
			Responses   map[string]body
		}
		Components struct{ Schemas map[string]*schema.Schema }
	}
	text, err := server.OpenAPI()
	if err == nil {
		err = json.Unmarshal(text, &document)
	}
	if err != nil {
		t.Fatal(err)
	}
	for route, operations := range document.Paths {
		for method, o := range operations {
			n.add("operation", o.OperationID, strings.ToUpper(method), route, o.Access)
			for _, p := range o.Parameters {
				n.add("parameter", o.OperationID, p.Name)
			}
			if request := o.RequestBody.Content["application/json"].Schema; request != nil {
				for _, f := range schema.Fields(request) {
					n.add("request", o.OperationID+"."+f.Path)
				}
			}
			for status, response := range o.Responses {
				n.add("response", o.OperationID, status)
				for _, content := range response.Content {
					n.add("response", o.OperationID, status, shape(content.Schema))
				}
			}
		}
	}
	for name, s := range document.Components.Schemas {
		for _, f := range schema.Fields(s) {
			n.add("property", name+"."+f.Path, shape(f.Schema))
			for _, value := range f.Enum {
				text, _ := value.(string)
				n.add("enum", name+"."+f.Path, text)
			}
		}
	}
}

// shape returns the type of a schema in short, such as []Host or {}string.
func shape(s *schema.Schema) string {
	switch {
	case s == nil:
		return ""
	case s.Ref != "":
		return path.Base(s.Ref)
	case s.Items != nil:
		return "[]" + shape(s.Items)
	case s.AdditionalProperties != nil:
		return "{}" + shape(s.AdditionalProperties)
	case s.Type == "":
		return "any"
	}
	return s.Type
}

// addLiterals adds the string literals of the product, for names that no table lists: JSON values, kinds of event, and
// the audit actions of changes and of refused requests.
func (n names) addLiterals(t *testing.T) {
	sources := os.DirFS("../../appliance")
	err := fs.WalkDir(sources, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") || name == "api/audit.go" {
			return err // api/audit.go only translates actions for display
		}
		var kinds []string
		switch area, _, _ := strings.Cut(strings.TrimPrefix(name, "manager/"), "/"); area {
		case "api":
			kinds = []string{"value"}
		case "server":
			kinds = []string{"refusal"}
		case "fault":
			kinds = []string{"event", "audit"}
		case "backup", "component", "config", "control", "host", "software", "trust":
			kinds = []string{"audit"}
		default:
			return nil
		}
		text, err := fs.ReadFile(sources, name)
		var s scanner.Scanner
		s.Init(token.NewFileSet().AddFile(name, -1, len(text)), text, nil, 0)
		for _, next, literal := s.Scan(); next != token.EOF; _, next, literal = s.Scan() {
			if value, err := strconv.Unquote(literal); next == token.STRING && err == nil {
				for _, kind := range kinds {
					n.add(kind, value)
				}
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
