package document

import (
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"roost/images/spelling"
)

var (
	readsJSON = reflect.TypeFor[json.Unmarshaler]()
	readsText = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// fit holds a part of a document against the type that it is for, and has texts be as they are written. The error is
// the first thing that does not fit; name is the field that the part is the value of.
func fit(n *yaml.Node, name string, t reflect.Type) error {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if p := reflect.PointerTo(t); p.Implements(readsJSON) || p.Implements(readsText) || t.Kind() == reflect.Interface {
		return nil // it judges for itself
	}
	switch n.Kind {
	case yaml.DocumentNode:
		return fit(n.Content[0], name, t)
	case yaml.AliasNode:
		return fit(n.Alias, name, t)
	case yaml.ScalarNode:
		return fitScalar(n, name, t)
	case yaml.SequenceNode:
		if t.Kind() != reflect.Slice {
			return misfit(n, name, "a list", t)
		}
		for _, item := range n.Content {
			if err := fit(item, name, t.Elem()); err != nil {
				return err
			}
		}
	case yaml.MappingNode:
		return fitFields(n, name, t)
	}
	return nil
}

func fitFields(n *yaml.Node, name string, t reflect.Type) error {
	if t.Kind() != reflect.Struct && t.Kind() != reflect.Map {
		return misfit(n, name, "a group of fields", t)
	}
	known := fieldsOf(t)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, below := n.Content[i], t
		switch {
		case key.Value == "<<":
			continue
		case t.Kind() == reflect.Map:
			below = t.Elem()
		default:
			if below = known[strings.ToLower(key.Value)].Type; below == nil {
				return unknown(key, known)
			}
		}
		if err := fit(n.Content[i+1], key.Value, below); err != nil {
			return err
		}
	}
	return nil
}

func fitScalar(n *yaml.Node, name string, t reflect.Type) error {
	if n.Tag == "!!null" {
		return nil
	}
	number := n.Tag == "!!int" || n.Tag == "!!float"
	switch t.Kind() {
	case reflect.String:
		n.Tag = "!!str"
		return nil
	case reflect.Bool:
		if n.Tag == "!!bool" {
			return nil
		}
	case reflect.Struct, reflect.Map:
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 { // bytes are written as text
			return nil
		}
	default:
		if number {
			return nil
		}
	}
	return misfit(n, name, fmt.Sprintf("%q", n.Value), t)
}

func misfit(n *yaml.Node, name, is string, t reflect.Type) error {
	want := "a number, without quotes"
	switch t.Kind() {
	case reflect.String:
		want = "a text"
	case reflect.Bool:
		want = "true or false, without quotes"
	case reflect.Slice:
		want = "a list"
	case reflect.Struct, reflect.Map:
		want = "fields below it"
		if known := fieldsOf(t); len(known) > 0 {
			want += ": " + strings.Join(names(known), ", ")
		}
	}
	return fmt.Errorf("line %d: %s is %s; want %s", n.Line, name, is, want)
}

// field is one of a structure, with the name that it has in a document.
type field struct {
	Name string
	Type reflect.Type
}

// fieldsOf are the fields of a structure by their names in small letters: JSON does not tell them apart.
func fieldsOf(t reflect.Type) map[string]field {
	known := map[string]field{}
	if t.Kind() != reflect.Struct {
		return known
	}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			known[strings.ToLower(name)] = field{name, f.Type}
		}
	}
	return known
}

func names(known map[string]field) []string {
	var out []string
	for f := range maps.Values(known) {
		out = append(out, f.Name)
	}
	slices.Sort(out)
	return out
}

func unknown(key *yaml.Node, known map[string]field) error {
	meant := "known here are " + strings.Join(names(known), ", ")
	if near := spelling.Nearest(key.Value, names(known)); near != "" {
		meant = "did you mean " + near + "?"
	}
	return fmt.Errorf("line %d: unknown field %q; %s", key.Line, key.Value, meant)
}
