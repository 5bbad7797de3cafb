// Package schema derives JSON Schemas and reference tables from Go types, so that a field is declared and documented
// once.
//
// A description is the first paragraph of the comment on a field, or else on its type. An enum consists of the
// constants of a named string type. Both are read from source files that the declaring package embeds. Struct tags
// supply the remaining keywords:
//
//	title, default, example, readOnly, writeOnly, required
//	enum, minimum, maximum, pattern, format (on a list or map, these apply to the elements)
//
// A default or example is written in YAML unless the field is a string. The tag enum:"-" suppresses the enum of a type.
// The tag schema:"-" omits a field.
//
// Promises: the output is deterministic, and properties keep the order of their fields. Sources are parsed by [New],
// never at program start.
//
// Rejected: a generated table of comments, which can go stale. [jsonschema.ForType] for structs, because it cannot emit
// references and makes every pointer and slice nullable; it is used for scalars.
package schema

import (
	"bytes"
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"reflect"
	"strings"
	"time"

	"github.com/google/jsonschema-go/jsonschema"
)

// Schema is a JSON Schema of draft 2020-12.
type Schema = jsonschema.Schema

// Options configure a [Generator].
type Options struct {
	// Sources hold the Go files that declare the types, each in its root directory.
	Sources []fs.FS
	// Strict rejects unknown properties in structs.
	Strict bool
	// RefPrefix, such as "#/components/schemas/", turns named structs into references to [Generator.Definitions].
	// If it is empty, structs are inlined and must not be recursive.
	RefPrefix string
	// Name returns the name of a struct's definition, or "" to inline it. The default is the name of the type.
	// It is an error if two types have the same name.
	Name func(reflect.Type) string
	// Types overrides the schemas of types with a custom encoding.
	Types map[reflect.Type]*Schema
}

// Generator derives schemas from types. It collects errors; check [Generator.Err] after the last call.
type Generator struct {
	options     Options
	comments    comments
	definitions map[string]*Schema
	types       map[string]reflect.Type // types by the name of their definition
	err         error
}

// New parses the sources and returns a generator.
func New(options Options) *Generator {
	if options.Name == nil {
		options.Name = reflect.Type.Name
	}
	g := &Generator{options: options, definitions: map[string]*Schema{}, types: map[string]reflect.Type{}}
	g.comments, g.err = parseComments(options.Sources)
	return g
}

// Err returns the errors of all previous calls.
func (g *Generator) Err() error { return g.err }

// Definitions returns the schemas of all referenced structs by name.
func (g *Generator) Definitions() map[string]*Schema { return g.definitions }

// For returns the schema of the JSON encoding of t. The caller may modify it.
func (g *Generator) For(t reflect.Type) *Schema {
	t = indirect(t)
	if custom, ok := g.options.Types[t]; ok {
		return custom.CloneSchemas()
	}
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return &Schema{Type: "string", Format: "date-time"}
	case t == reflect.TypeFor[json.RawMessage]():
		return &Schema{}
	case t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return &Schema{Type: "string"}
	case kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8:
		return &Schema{Type: "string", ContentEncoding: "base64"}
	case kind == reflect.Slice || kind == reflect.Array:
		return &Schema{Type: "array", Items: g.For(t.Elem())}
	case kind == reflect.Map:
		return &Schema{Type: "object", AdditionalProperties: g.For(t.Elem())}
	case kind == reflect.Struct:
		return g.reference(t)
	}
	s, err := jsonschema.ForType(t, nil)
	if err != nil {
		g.err = errors.Join(g.err, err)
		return &Schema{}
	}
	s.Enum = g.comments.enums[typeKey(t)]
	return s
}

func (g *Generator) reference(t reflect.Type) *Schema {
	name := g.options.Name(t)
	if g.options.RefPrefix == "" || name == "" {
		return g.Object(t)
	}
	if other, ok := g.types[name]; !ok {
		g.types[name] = t // ends the recursion of a type that refers to itself
		g.definitions[name] = g.Object(t)
	} else if other != t {
		g.err = errors.Join(g.err, fmt.Errorf("cannot describe %v: %v already has the schema name %s", t, other, name))
	}
	return &Schema{Ref: g.options.RefPrefix + name}
}

// Object returns the schema of the struct t itself, never a reference. Fields of embedded structs are included, and
// fields without a JSON name are not.
func (g *Generator) Object(t reflect.Type) *Schema {
	t = indirect(t)
	s := &Schema{Type: "object", Description: g.comments.text[typeKey(t)], Properties: map[string]*Schema{}}
	if g.options.Strict {
		s.AdditionalProperties = &Schema{Not: &Schema{}}
	}
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if name == "" || name == "-" || f.Tag.Get("schema") == "-" {
			continue
		}
		if s.Properties[name] == nil {
			s.PropertyOrder = append(s.PropertyOrder, name)
		}
		s.Properties[name] = g.property(t, f)
		required := f.Tag.Get("required")
		if required == "true" || required == "" && !strings.Contains(options, "omit") {
			s.Required = append(s.Required, name)
		}
	}
	return s
}

func (g *Generator) property(t reflect.Type, f reflect.StructField) *Schema {
	if depth := len(f.Index) - 1; depth > 0 { // promoted: the comment is in the embedded struct
		t = indirect(t.FieldByIndex(f.Index[:depth]).Type)
	}
	s := g.For(f.Type)
	s.Description = cmp.Or(
		g.comments.text[typeKey(t)+"."+f.Name], s.Description, g.comments.text[typeKey(indirect(f.Type))])
	if err := applyTags(s, f.Tag); err != nil {
		g.err = errors.Join(g.err, fmt.Errorf("cannot describe %s.%s: %w", t, f.Name, err))
	}
	return s
}

func indirect(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// Document returns a self-contained schema of the struct t, for editors and validators. options.RefPrefix must be empty
// or "#/$defs/".
func Document(t reflect.Type, title string, options Options) (*Schema, error) {
	g := New(options)
	s := g.Object(t)
	s.Schema = "https://json-schema.org/draft/2020-12/schema"
	s.Title = title
	if len(g.definitions) > 0 {
		s.Defs = g.definitions
	}
	return s, g.Err()
}

// Marshal returns s as indented JSON with a final newline.
func Marshal(s *Schema) ([]byte, error) {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(s); err != nil {
		return nil, fmt.Errorf("cannot encode schema: %w", err)
	}
	return out.Bytes(), nil
}
