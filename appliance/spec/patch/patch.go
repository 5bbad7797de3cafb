// Package patch implements JSON merge patches (RFC 7386) on generic JSON objects. No function changes its arguments.
package patch

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"reflect"
	"slices"
)

// Object is a JSON object. Nested objects have the same type.
type Object = map[string]any

// IsSecret reports whether a field of a configuration holds a password or a private key.
func IsSecret(name string) bool {
	return name == "password" || name == "client-key" || name == "client-key-password"
}

// Parse decodes an object, and keeps its numbers exact.
func Parse(text []byte) (out Object, err error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if err = decoder.Decode(&out); err == nil && out == nil {
		err = errors.New("want a JSON object")
	}
	return out, err
}

// Diff returns the patch that turns from into to.
func Diff(from, to Object) Object {
	patch := Object{}
	for name := range from {
		if _, ok := to[name]; !ok {
			patch[name] = nil
		}
	}
	for name, value := range to {
		group, isGroup := value.(Object)
		before, wasGroup := from[name].(Object)
		switch {
		case isGroup && wasGroup:
			if nested := Diff(before, group); len(nested) > 0 {
				patch[name] = nested
			}
		case !reflect.DeepEqual(from[name], value):
			patch[name] = value
		}
	}
	return patch
}

// Merge applies a patch.
func Merge(onto, patch Object) Object { return merge(onto, patch, false) }

// Layer combines two patches, of which the upper one takes precedence. Unlike Merge, it keeps nulls.
func Layer(lower, upper Object) Object { return merge(lower, upper, true) }

func merge(onto, patch Object, keepNulls bool) Object {
	out := maps.Clone(onto)
	if out == nil {
		out = Object{}
	}
	for name, value := range patch {
		group, isGroup := value.(Object)
		switch {
		case value == nil && !keepNulls:
			delete(out, name)
		case isGroup:
			below, _ := out[name].(Object)
			out[name] = merge(below, group, keepNulls)
		default:
			out[name] = value
		}
	}
	return out
}

// Flatten returns the values that a patch sets, by their dotted paths.
func Flatten(patch Object) Object {
	out := Object{}
	for name, value := range patch {
		group, isGroup := value.(Object)
		if !isGroup || len(group) == 0 {
			out[name] = value
			continue
		}
		for path, nested := range Flatten(group) {
			out[name+"."+path] = nested
		}
	}
	return out
}

// Fields returns the sorted paths of [Flatten].
func Fields(patch Object) []string { return slices.Sorted(maps.Keys(Flatten(patch))) }
