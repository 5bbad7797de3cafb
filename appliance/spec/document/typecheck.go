package document

import (
	"cmp"
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"roost/images/spelling"
)

var (
	jsonUnmarshaler = reflect.TypeFor[json.Unmarshaler]()
	textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()
	octal           = regexp.MustCompile(`^0+[1-7][0-7]+$`) // a single digit has the same value in decimal
)

// checker compares YAML nodes with their target types.
type checker struct {
	warnings []string // values that decode, but probably not as intended
	exact    bool     // the case of field names matters
}

// check returns the first mismatch between a node and its target type. It also tags scalars for string fields as
// strings, so that they decode verbatim. name is the node's key, for errors.
func (c *checker) check(n *yaml.Node, name string, t reflect.Type) error {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	p := reflect.PointerTo(t)
	if p.Implements(jsonUnmarshaler) && t.Kind() != reflect.Struct || p.Implements(textUnmarshaler) ||
		t.Kind() == reflect.Interface {
		KeepText(n)
		if t.Kind() == reflect.Interface || t.Name() == "Values" {
			convertBooleans(n)
		}
		return nil // the type validates its own input
	}
	switch n.Kind {
	case yaml.DocumentNode:
		return c.check(n.Content[0], name, t)
	case yaml.AliasNode:
		return c.check(n.Alias, name, t)
	case yaml.ScalarNode:
		return c.checkScalar(n, name, t)
	case yaml.SequenceNode:
		if t.Kind() != reflect.Slice {
			return typeError(n, name, "a list", t)
		}
		for _, item := range n.Content {
			if name == "addresses" {
				if err := c.dropAddressOptions(item); err != nil {
					return err
				}
			}
			if err := c.check(item, name, t.Elem()); err != nil {
				return err
			}
		}
	case yaml.MappingNode:
		return c.checkFields(n, name, t)
	}
	return nil
}

// KeepText makes the keys and the dates below a node decode as they are written, because JSON has no other keys, and no
// dates.
func KeepText(root *yaml.Node) {
	walk(root, &yaml.Node{}, func(n, _ *yaml.Node) {
		if n.Tag == "!!timestamp" {
			n.Tag = "!!str"
		}
		for i := 0; n.Kind == yaml.MappingNode && i < len(n.Content); i += 2 {
			if key := n.Content[i]; key.Kind == yaml.ScalarNode && key.Tag != "!!merge" {
				key.Tag = "!!str"
			}
		}
	})
}

func (c *checker) checkFields(n *yaml.Node, name string, t reflect.Type) error {
	if t.Kind() != reflect.Struct && t.Kind() != reflect.Map {
		return typeError(n, name, "a mapping", t)
	}
	known := fieldsOf(t)
	lines := map[string]int{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		valueType := t
		switch {
		case key.Value == "<<":
			if err := c.checkMerged(n.Content[i+1], name, t); err != nil {
				return err
			}
			continue
		case t.Kind() == reflect.Map:
			valueType = t.Elem()
		case t.Name() == "Kubernetes" && strings.EqualFold(key.Value, "encryptForWitness"): // of release 0.4
			key.Value = "encryptForWitness" // the configuration's decoder drops it
			c.warnings = append(c.warnings, fmt.Sprintf("line %d: %s has no effect; remove it", key.Line, key.Value))
			continue
		default:
			f := known[strings.ToLower(key.Value)]
			valueType = f.Type
			if valueType == nil {
				err := cmp.Or(unsupported(key.Value, t), unknownField(key.Value, known))
				return fmt.Errorf("line %d: %w", key.Line, err)
			}
			if c.exact && f.Name != key.Value {
				return fmt.Errorf("line %d: %w", key.Line, &MisspelledError{Field: key.Value, Suggestion: f.Name})
			}
			if first := lines[strings.ToLower(key.Value)]; first > 0 {
				c.warnings = append(c.warnings, fmt.Sprintf("line %d: %s repeats the field on line %d, and may "+
					"override it or be ignored; merge the two", key.Line, key.Value, first))
			}
			lines[strings.ToLower(key.Value)] = key.Line
		}
		if err := c.check(n.Content[i+1], key.Value, valueType); err != nil {
			return err
		}
	}
	return nil
}

// checkMerged checks the value of a merge key: a mapping, or a list of them.
func (c *checker) checkMerged(n *yaml.Node, name string, t reflect.Type) error {
	if n.Kind != yaml.SequenceNode {
		return c.check(n, name, t)
	}
	for _, item := range n.Content {
		if err := c.check(item, name, t); err != nil {
			return err
		}
	}
	return nil
}

func (c *checker) checkScalar(n *yaml.Node, name string, t reflect.Type) error {
	if n.Tag == "!!null" {
		return nil
	}
	if reflect.Zero(t).CanInt() || reflect.Zero(t).CanUint() {
		if err := convertDuration(n, name); err != nil {
			return err
		}
	}
	number := n.Tag == "!!int" || n.Tag == "!!float"
	switch t.Kind() {
	case reflect.String:
		n.Tag = "!!str"
		return nil
	case reflect.Bool:
		convertBooleans(n)
		if n.Tag == "!!bool" {
			return nil
		}
	case reflect.Struct, reflect.Map:
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 { // bytes are encoded as a string
			return nil
		}
	default:
		if octal.MatchString(n.Value) && n.Tag == "!!int" {
			c.warnings = append(c.warnings, fmt.Sprintf("line %d: %s is %s, which YAML reads as an octal number; "+
				"remove the leading zero", n.Line, name, n.Value))
		}
		if f, err := strconv.ParseFloat(n.Value, 64); err == nil && f != math.Trunc(f) && !reflect.Zero(t).CanFloat() {
			return fmt.Errorf("line %d: %s is %s; want an integer", n.Line, name, n.Value)
		}
		if number {
			return nil
		}
	}
	return typeError(n, name, fmt.Sprintf("%q", n.Value), t)
}

func typeError(n *yaml.Node, name, got string, t reflect.Type) error {
	want := "a number, without quotes"
	if n.Style == 0 {
		want = "a number, without a unit"
	}
	switch t.Kind() {
	case reflect.String:
		want = "a string"
	case reflect.Bool:
		want = "true or false"
		if n.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0 {
			want += ", without quotes"
		}
	case reflect.Slice:
		want = "a list"
	case reflect.Struct, reflect.Map:
		want = "a mapping"
		if known := fieldsOf(t); len(known) > 0 {
			want += ": " + strings.Join(names(known), ", ")
		}
	}
	return fmt.Errorf("line %d: %s is %s; want %s", n.Line, name, got, want)
}

// field is a struct field with its JSON name.
type field struct {
	Name  string
	Type  reflect.Type
	Index []int

	Hidden bool // the field is accepted, but not suggested
}

// fieldsOf returns the fields of a struct by lowercase name, because encoding/json ignores case.
func fieldsOf(t reflect.Type) map[string]field {
	known := map[string]field{}
	if t.Kind() != reflect.Struct {
		return known
	}
	for _, f := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			known[strings.ToLower(name)] = field{name, f.Type, f.Index, f.Tag.Get("schema") == "-"}
		}
	}
	return known
}

func names(known map[string]field) []string {
	var out []string
	for f := range maps.Values(known) {
		if !f.Hidden {
			out = append(out, f.Name)
		}
	}
	slices.Sort(out)
	return out
}

// unsupported returns an error for a field that a type excludes on purpose, and otherwise nil.
func unsupported(name string, t reflect.Type) error {
	limited, ok := reflect.Zero(t).Interface().(interface{ Unsupported(field string) string })
	if !ok || limited.Unsupported(name) == "" {
		return nil
	}
	return fmt.Errorf("cannot use %s: hosts do not support %s", name, limited.Unsupported(name))
}

func unknownField(name string, known map[string]field) error {
	if near := spelling.Nearest(name, names(known)); near != "" {
		return &MisspelledError{Field: name, Suggestion: near}
	}
	return fmt.Errorf("unknown field %q; valid fields are %s", name, strings.Join(names(known), ", "))
}

// MisspelledError is the error for an unknown field that resembles a known one.
type MisspelledError struct{ Field, Suggestion string }

func (e *MisspelledError) Error() string {
	return fmt.Sprintf("unknown field %q; did you mean %s?", e.Field, e.Suggestion)
}
