package schema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Field is a property at any depth of a schema.
type Field struct {
	Path     string // such as ceph.disks[].path; NAME is the key of a map
	Required bool
	*Schema
}

// Fields lists the properties of s depth first, in order. It does not follow references.
func Fields(s *Schema) []Field { return appendFields(nil, "", s) }

func appendFields(list []Field, prefix string, s *Schema) []Field {
	for ; element(s) != nil; s = element(s) {
		if s.Items != nil {
			prefix += "[]"
		} else {
			prefix += ".NAME"
		}
	}
	for _, alternative := range slices.Concat(s.OneOf, s.AnyOf) {
		list = appendFields(list, prefix, alternative)
	}
	names := s.PropertyOrder
	if len(names) != len(s.Properties) {
		names = slices.Sorted(maps.Keys(s.Properties))
	}
	for _, name := range names {
		f := Field{strings.TrimPrefix(prefix+"."+name, "."), slices.Contains(s.Required, name), s.Properties[name]}
		list = appendFields(append(list, f), f.Path, f.Schema)
	}
	return list
}

// Undescribed returns the paths of the properties of s that have no description.
func Undescribed(s *Schema) (paths []string) {
	for _, f := range Fields(s) {
		if f.Description == "" {
			paths = append(paths, f.Path)
		}
	}
	return paths
}

// TypeName returns the type in words, such as "list of strings".
func (f Field) TypeName() string { return typeName(f.Schema, "") }

func typeName(s *Schema, plural string) string {
	switch {
	case s.Items != nil:
		return "list" + plural + " of " + typeName(s.Items, "s")
	case element(s) != nil:
		return "map" + plural + " of " + typeName(element(s), "s")
	case s.Ref != "":
		return s.Ref[strings.LastIndex(s.Ref, "/")+1:]
	case s.Type != "":
		return s.Type + plural
	}
	var names []string
	for _, name := range s.Types {
		names = append(names, name+plural)
	}
	for _, alternative := range slices.Concat(s.OneOf, s.AnyOf) {
		names = append(names, typeName(alternative, plural))
	}
	if names == nil {
		return "any"
	}
	return strings.Join(slices.Compact(names), " or ")
}

// Values returns the enum or the range of the field or its elements, such as "1 to 250", or "" if it has neither.
func (f Field) Values() string {
	s := leaf(f.Schema)
	number := func(n *float64) string { return strconv.FormatFloat(*n, 'f', -1, 64) }
	switch {
	case len(s.Enum) > 0:
		var values []string
		for _, value := range s.Enum {
			values = append(values, flow(value))
		}
		return strings.Join(values, ", ")
	case s.Minimum != nil && s.Maximum != nil:
		return number(s.Minimum) + " to " + number(s.Maximum)
	case s.Minimum != nil:
		return "at least " + number(s.Minimum)
	case s.Maximum != nil:
		return "at most " + number(s.Maximum)
	}
	return ""
}

// DefaultText returns the default as one line of YAML, or "" if there is none.
func (f Field) DefaultText() string {
	if f.Default == nil {
		return ""
	}
	return flow(f.Default)
}

// ExampleText returns the first example as one line of YAML, or "" if there is none.
func (f Field) ExampleText() string {
	if len(f.Examples) == 0 {
		return ""
	}
	return flow(f.Examples[0])
}

// flow formats a JSON value as YAML in flow style, with quotes only where YAML requires them.
func flow(value any) string {
	text, err := json.Marshal(value)
	var node yaml.Node
	if err != nil || yaml.Unmarshal(text, &node) != nil {
		return fmt.Sprint(value)
	}
	unquote(&node)
	if plain, err := yaml.Marshal(&node); err == nil {
		text = plain
	}
	return strings.TrimSpace(string(text))
}

func unquote(n *yaml.Node) {
	if !strings.Contains(n.Value, "\n") {
		n.Style &^= yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		unquote(child)
	}
}

// Table renders fields as a Markdown table. Columns that are empty in every row are omitted.
func Table(fields []Field) []byte {
	header := []string{"Field", "Type", "Default", "Values", "Example", "Description"}
	rows := [][]string{header, slices.Repeat([]string{"---"}, len(header))}
	prose := strings.NewReplacer("*", `\*`, "<", `\<`, "\n", " ")
	for _, f := range fields {
		kind := f.TypeName()
		if f.ReadOnly {
			kind += ", read-only"
		} else if f.Required {
			kind += ", required"
		}
		rows = append(rows, []string{
			code(f.Path), kind, code(f.DefaultText()), f.Values(), code(f.ExampleText()), prose.Replace(f.Description),
		})
	}
	var out bytes.Buffer
	for _, row := range rows {
		for column, cell := range row {
			if slices.ContainsFunc(rows[2:], func(row []string) bool { return row[column] != "" }) {
				fmt.Fprintf(&out, "| %s ", strings.ReplaceAll(cell, "|", `\|`))
			}
		}
		out.WriteString("|\n")
	}
	return out.Bytes()
}

func code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}
