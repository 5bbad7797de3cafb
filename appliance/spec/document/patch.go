package document

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/spec/patch"
)

// ReadPatch reads a part of a T, as [Read] does, and returns it as a JSON merge patch (RFC 7386). The patch has exactly
// the fields that the text names, including those that are null, false or empty.
func ReadPatch[T any](text []byte) ([]byte, error) {
	encoded, err := toJSON(text, reflect.TypeFor[T](), "the document", &checker{})
	if err != nil {
		return nil, err
	}
	if err := decodeJSON(encoded, new(T)); err != nil {
		return nil, err
	}
	fields, err := patch.Parse(encoded)
	if err != nil {
		return nil, err
	}
	return json.Marshal(withExactNames(fields, reflect.TypeFor[T]()))
}

// withExactNames corrects the letter case of field names, which matters in a merge. A list is replaced whole, so its
// items need no correction.
func withExactNames(value any, t reflect.Type) any {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	object, isObject := value.(patch.Object)
	if !isObject {
		return value
	}
	out := patch.Object{}
	known := fieldsOf(t)
	for _, name := range slices.Sorted(maps.Keys(object)) {
		f, isField := known[strings.ToLower(name)]
		switch {
		case isField:
			out[f.Name] = withExactNames(object[name], f.Type)
		case t.Kind() == reflect.Map:
			out[name] = withExactNames(object[name], t.Elem())
		default:
			out[name] = object[name]
		}
	}
	return out
}
