package rest

import (
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"roost/appliance/api"
)

// jsonErrorCode returns the code of a decoding error. Package json has no type for an unknown field.
func jsonErrorCode(err error) api.Code {
	if strings.HasPrefix(err.Error(), "json: unknown field ") {
		return api.CodeUnknownField
	}
	return ""
}

// describeJSONError describes a decoding error with JSON names and types instead of those of Go.
func describeJSONError(err error) string {
	var mismatch *json.UnmarshalTypeError
	if !errors.As(err, &mismatch) {
		return strings.TrimPrefix(err.Error(), "json: ")
	}
	path := slices.DeleteFunc(strings.Split(mismatch.Field, "."), func(name string) bool {
		return name == "" || unicode.IsUpper(rune(name[0])) // the Go name of an embedded struct
	})
	subject := "the body"
	if len(path) > 0 {
		subject = fmt.Sprintf("field %q", strings.Join(path, "."))
	}
	got := "a " + mismatch.Value
	switch mismatch.Value {
	case "array", "object":
		got = "an " + mismatch.Value
	case "bool":
		got = "a boolean"
	}
	if number, ok := strings.CutPrefix(mismatch.Value, "number "); ok { // a fraction, or out of range
		return fmt.Sprintf("%s cannot be %.40s", subject, number)
	}
	return fmt.Sprintf("%s has %s; want %s", subject, got, describeJSONType(mismatch.Type))
}

// describeJSONType returns the JSON type that t is decoded from, with its article.
func describeJSONType(t reflect.Type) string {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	switch kind := t.Kind(); {
	case kind == reflect.String, kind == reflect.Slice && t.Elem().Kind() == reflect.Uint8,
		reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextUnmarshaler]()):
		return "a string"
	case kind == reflect.Bool:
		return "true or false"
	case kind == reflect.Slice, kind == reflect.Array:
		return "an array"
	case kind == reflect.Struct, kind == reflect.Map:
		return "an object"
	}
	return "a number"
}
