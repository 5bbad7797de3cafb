package released

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api/catalogue"
	"roost/appliance/command/reference"
	"roost/appliance/hub"
	"roost/appliance/server"
	"roost/builder/recipe"
	"roost/images/schema"
)

const namesFile = "testdata/names.txt"

var freeze = flag.String("freeze", "", "append the new public names to "+namesFile+" as those of this `release`")

// TestNames fails when a public name of a release disappears from the product. To add the names of a new release, run
// this at its commit:
//
//	go test ./test/released -run TestNames -freeze 0.4
func TestNames(t *testing.T) {
	have := currentNames(t)
	text := readFile(t, namesFile)
	added := maps.Clone(have)
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		kind, _ := catalogue.Get(strings.TrimPrefix(line, "alarm "))
		if _, found := have[line]; !found && !kind.Retired && line != "" && line[0] != '#' {
			t.Errorf("a released name is missing: %s", line)
		}
		delete(added, line)
	}
	maps.DeleteFunc(added, func(_ string, public bool) bool { return !public })
	if *freeze == "" || t.Failed() || len(added) == 0 {
		return
	}
	text = fmt.Appendf(text, "\n# Release %s\n\n%s\n", *freeze, strings.Join(slices.Sorted(maps.Keys(added)), "\n"))
	if err := os.WriteFile(namesFile, text, 0o644); err != nil {
		t.Fatal(err)
	}
}

// names holds lines in the format of namesFile. The value is true for a name that is known to be public. The others
// are string literals: they can match a released name, but -freeze does not add them.
type names map[string]bool

func (n names) add(kind string, words ...string) {
	n[kind+" "+strings.TrimSpace(strings.Join(words, " "))] = true
}

func currentNames(t *testing.T) names {
	n := names{}
	n.addOpenAPI(t, "", server.OpenAPI)
	n.addOpenAPI(t, "hub-", hub.OpenAPI)
	n.addFileFormat(t, "recipe", recipe.Schema)
	n.addFileFormat(t, "site-file", reference.SiteFileSchema)
	n.addFileFormat(t, "site-config", reference.SiteConfigSchema) // also the format of the files of roost fleet apply
	n.addFileFormat(t, "host-config", reference.HostConfigSchema)
	n.addCommands(t)
	n.addClient(t)
	n.addSources(t)
	for line := range strings.Lines(string(server.MetricsReference())) {
		if columns := strings.Split(line, "|"); strings.Contains(columns[1], "roost_") { // metric, labels, description
			n.add("metric", regexp.MustCompile(`\w+`).FindAllString(columns[1]+columns[2], -1)...)
		}
	}
	for _, kind := range catalogue.All() {
		n.add("alarm", kind.ID)
	}
	return n
}

// addCommands reads the command-line reference, because the command tree is in package main. TestReference of that
// package checks that the reference is current.
func (n names) addCommands(t *testing.T) {
	var (
		heading  = regexp.MustCompile(`^#{2,} (.+)`)
		aliases  = regexp.MustCompile("^Alias(?:es)?: `(.+)`")
		flagRow  = regexp.MustCompile("^\\| `(?:(-\\w), )?(--[\\w-]+)")
		formats  = regexp.MustCompile(`\| output format: ([\w, -]+)`)
		indented = regexp.MustCompile(`^ *(\d+|[A-Z_]+(?:, [A-Z_]+)*)  `)
	)
	var section string
	for line := range strings.Lines(string(readFile(t, "../../docs/reference/cli.md"))) {
		if m := heading.FindStringSubmatch(line); m != nil {
			section = strings.Replace(m[1], "Global flags", "roost", 1)
			if strings.HasPrefix(section, "roost ") {
				n.add("verb", section)
			}
		}
		if m := aliases.FindStringSubmatch(line); m != nil {
			for alias := range strings.SplitSeq(m[1], "`, `") {
				n.add("alias", section, alias)
			}
		}
		if m := flagRow.FindStringSubmatch(line); m != nil {
			n.add("flag", section, m[2])
			n.add("flag", section, m[2], m[1])
		}
		if m := formats.FindStringSubmatch(line); m != nil {
			for format := range strings.SplitSeq(strings.Replace(m[1], " or ", ", ", 1), ", ") {
				n.add("format", section, format)
			}
		}
		kind := map[string]string{"Exit codes": "exit", "Environment variables": "environment"}[section]
		if m := indented.FindStringSubmatch(line); m != nil && kind != "" {
			for name := range strings.SplitSeq(m[1], ", ") {
				n.add(kind, name)
			}
		}
	}
}

func decodeGenerated(t *testing.T, generate func() ([]byte, error), into any) {
	t.Helper()
	text, err := generate()
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// addFileFormat adds the fields of a JSON Schema without their types, because a field may come to accept more forms.
func (n names) addFileFormat(t *testing.T, kind string, generate func() ([]byte, error)) {
	var s schema.Schema
	decodeGenerated(t, generate, &s)
	for _, f := range schema.Fields(&s) {
		n.add(kind, f.Path)
		n.addEnum(kind, f.Path, f.Schema)
	}
}

// addEnum adds the values that a field or its elements can have.
func (n names) addEnum(kind, field string, s *schema.Schema) {
	if s == nil {
		return
	}
	for _, value := range s.Enum {
		n.add(kind, field, fmt.Sprint(value))
	}
	for _, inner := range slices.Concat(s.OneOf, s.AnyOf, []*schema.Schema{s.Items, s.AdditionalProperties}) {
		n.addEnum(kind, field, inner)
	}
}

// addOpenAPI adds the operations of an API, other than those of the hosts' protocol, and the schemas that they use.
func (n names) addOpenAPI(t *testing.T, prefix string, generate func() ([]byte, error)) {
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
	decodeGenerated(t, generate, &document)
	used := []string{"Problem"}
	for route, operations := range document.Paths {
		for method, o := range operations {
			if slices.Contains([]string{"node", "enrolling", "former"}, o.Access) {
				continue
			}
			n.add(prefix+"operation", o.OperationID, strings.ToUpper(method), route, o.Access)
			for _, p := range o.Parameters {
				n.add(prefix+"parameter", o.OperationID, p.Name)
			}
			if request := o.RequestBody.Content["application/json"].Schema; request != nil {
				used = append(used, references(t, request)...)
				for _, f := range schema.Fields(request) {
					n.add(prefix+"request", o.OperationID+"."+f.Path)
				}
			}
			for status, response := range o.Responses {
				n.add(prefix+"response", o.OperationID, status)
				for _, content := range response.Content {
					n.add(prefix+"response", o.OperationID, status, shape(content.Schema))
					used = append(used, references(t, content.Schema)...)
				}
			}
		}
	}
	for ; len(used) > 0; used = used[1:] {
		name := used[0]
		s, pending := document.Components.Schemas[name]
		if !pending {
			continue
		}
		delete(document.Components.Schemas, name)
		used = append(used, references(t, s)...)
		for _, f := range schema.Fields(s) {
			n.add(prefix+"property", name+"."+f.Path, shape(f.Schema))
			n.addEnum(prefix+"enum", name+"."+f.Path, f.Schema)
		}
	}
}

// references returns the names of the schemas to which a schema refers.
func references(t *testing.T, s *schema.Schema) (used []string) {
	text, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`"#/components/schemas/([^"]+)"`).FindAllSubmatch(text, -1) {
		used = append(used, string(m[1]))
	}
	return used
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
