package spec

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/appliance/spec/patch"
)

// Values are the values of a chart. Their numbers are exact.
//
// They contain nothing to which other parts of a configuration give a meaning: no null, which a merge patch takes for
// a removal, and no field that orders and plans take for a secret.
type Values map[string]any

// UnmarshalJSON keeps numbers exact.
func (v *Values) UnmarshalJSON(text []byte) (err error) {
	if string(text) == "null" {
		return nil
	}
	*v, err = patch.Parse(text)
	if err != nil {
		return errors.New("cannot read the values of an application: want a mapping")
	}
	return nil
}

// HelmValues returns the values of a valid application as Helm takes them: with its secret values, and with null for
// the unset ones. A secret whose text is omitted has a placeholder.
func (a *Application) HelmValues() map[string]any {
	out := patch.Layer(nil, a.Values)
	for _, path := range a.Unset {
		out = patch.Layer(out, nested(path, nil))
	}
	for path, secret := range a.SecretValues {
		text := secret.Password
		if text == "" {
			text = "omitted-secret-value"
		}
		out = patch.Layer(out, nested(path, text))
	}
	return out
}

// nested returns an object that has a value at a dotted path.
func nested(path string, value any) patch.Object {
	name, rest, deeper := strings.Cut(path, ".")
	if deeper {
		return patch.Object{name: nested(rest, value)}
	}
	return patch.Object{name: value}
}

func (a *Application) validateValues() error {
	if err := checkValue("", patch.Object(a.Values), false); err != nil {
		return err
	}
	paths := slices.Concat(a.Unset, slices.Sorted(maps.Keys(a.SecretValues)))
	for i, path := range paths {
		if slices.Contains(strings.Split(path, "."), "") || strings.ContainsAny(path, "[]") || !isPlain(path) {
			return fmt.Errorf("it has the path %q; want names separated by dots, such as auth.token", path)
		}
		overlaps := func(other string) bool {
			return strings.HasPrefix(path+".", other+".") || strings.HasPrefix(other+".", path+".")
		}
		if slices.ContainsFunc(paths[:i], overlaps) || hasValue(a.Values, path) {
			return fmt.Errorf("it sets %s more than once in values, unset and secretValues; keep one", path)
		}
	}
	return nil
}

// hasValue reports whether setting a dotted path would replace a value.
func hasValue(values patch.Object, path string) bool {
	name, rest, deeper := strings.Cut(path, ".")
	if group, isGroup := values[name].(patch.Object); isGroup && deeper {
		return hasValue(group, rest)
	}
	return values[name] != nil
}

// checkValue checks the value at a path. A merge patch does not look into lists, so these may contain null.
func checkValue(path string, value any, inList bool) error {
	switch value := value.(type) {
	case nil:
		if !inList {
			return fmt.Errorf("its value %s is null; delete it, or list it in unset to remove the chart's default", path)
		}
	case []any:
		for i, item := range value {
			if err := checkValue(fmt.Sprintf("%s[%d]", path, i), item, true); err != nil {
				return err
			}
		}
	case patch.Object:
		for _, name := range slices.Sorted(maps.Keys(value)) {
			below := strings.TrimPrefix(path+"."+name, ".")
			if isSecretValue(name, value[name], inList) {
				return fmt.Errorf("its value %s looks like a secret, and every role can read values; move it to "+
					"secretValues, or have the chart read it from one of its secrets", below)
			}
			if err := checkValue(below, value[name], inList); err != nil {
				return err
			}
		}
	}
	return nil
}

// isSecretValue reports whether orders and plans take a value for a secret, or it is a password that secretValues can
// set.
func isSecretValue(name string, value any, inList bool) bool {
	text, _ := value.(string)
	isPassword := !inList && strings.HasSuffix(strings.ToLower(name), "password")
	return text != "" && (patch.IsSecret(name) || isPassword) || name == "url" && RedactURL(text) != text
}
