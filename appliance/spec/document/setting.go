package document

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"roost/images/userfile"
)

// Set changes one setting of the struct that out points to. path has the names of fields, keys of mappings and indexes
// of lists, separated by dots. An item's mac or name may replace its index. A string takes text verbatim, a list of
// strings may be given as items separated by commas, and any other value is YAML. The text is considered public, so it
// must not be or contain a password.
func Set(out any, path, text string) error {
	return edit(out, path, func(v reflect.Value, name string) error {
		if isSecret(name) {
			return ErrSecret
		}
		if node, err := userfile.ParseYAML([]byte(text)); err == nil && v.Kind() != reflect.String && hasSecret(node) {
			return ErrSecret
		}
		return assign(v, name, text, ",")
	})
}

// ErrSecret is the error of [Set] for a password.
var ErrSecret = errors.New("other users can read a password on the command line")

// SetFromFile is [Set] for the contents of a file, which may be secret. The items of a list are then on separate lines.
// A single line loses its line ending.
func SetFromFile(out any, path string, contents []byte) error {
	text := strings.ReplaceAll(string(contents), "\r\n", "\n")
	if line := strings.TrimRight(text, "\n"); !strings.Contains(line, "\n") {
		text = line
	}
	return edit(out, path, func(v reflect.Value, name string) error { return assign(v, name, text, "\n") })
}

// Unset removes the setting at a path, as if a file omitted it.
func Unset(out any, path string) error {
	if isSecret(path) && !isNamedByUser(path) {
		return errors.New("an omitted password is kept; unset the username, or the entire section")
	}
	return edit(out, path, nil)
}

// isNamedByUser reports whether the last name of a path is one of an application's values or secrets.
func isNamedByUser(path string) bool { return strings.HasPrefix(path, "applications.") }

// isSecret reports whether a field holds a password or a private key.
func isSecret(name string) bool {
	name = strings.ToLower(name)
	if strings.HasSuffix(name, "existingsecret") { // by the convention of charts, the name of a Secret
		return false
	}
	return strings.HasSuffix(name, "password") || strings.HasSuffix(name, "secret") ||
		strings.HasSuffix(name, "client-key")
}

func hasSecret(root *yaml.Node) (found bool) {
	walk(root, &yaml.Node{}, func(_, key *yaml.Node) { found = found || isSecret(key.Value) })
	return found
}

func assign(v reflect.Value, name, text, separator string) error {
	switch trimmed := strings.TrimSpace(text); {
	case trimmed == "":
		return errors.New("the value is empty; use unset to remove a setting")
	case v.Kind() == reflect.String:
		v.SetString(text)
		return nil
	case v.Type() == reflect.TypeFor[[]string]() && trimmed[0] != '[' && !strings.HasPrefix(trimmed, "- "):
		var items []string
		for item := range strings.SplitSeq(text, separator) {
			item = strings.TrimSpace(item)
			if item != "" && item[0] != '#' {
				items = append(items, item)
			}
		}
		v.Set(reflect.ValueOf(items))
		return nil
	}
	value := reflect.New(v.Type())
	err := readStrict([]byte(text), value.Interface(), name)
	if err != nil && !strings.Contains(text, "\n") {
		return errors.New(strings.TrimPrefix(err.Error(), "line 1: "))
	}
	v.Set(value.Elem())
	return err
}

// setter changes the value at the end of a path; name is its field or key. A nil setter removes the value.
type setter func(v reflect.Value, name string) error

func edit(out any, path string, set setter) error {
	steps := strings.Split(path, ".")
	if slices.Contains(steps, "") {
		return errors.New("want a path of names separated by dots, such as updates.rate")
	}
	return set.descend(reflect.ValueOf(out).Elem(), "", steps)
}

func (set setter) descend(v reflect.Value, name string, steps []string) error {
	switch {
	case len(steps) == 0 && set == nil:
		v.SetZero()
		return nil
	case len(steps) == 0:
		return set(v, name)
	}
	switch v.Kind() {
	case reflect.Pointer:
		target := v
		if v.IsNil() {
			target = reflect.New(v.Type().Elem())
			if set != nil {
				v.Set(target)
			}
		}
		return set.descend(target.Elem(), name, steps)
	case reflect.Struct:
		known := fieldsOf(v.Type())
		f, found := known[strings.ToLower(steps[0])]
		if !found {
			return unknownField(steps[0], known)
		}
		return set.descend(v.FieldByIndex(f.Index), f.Name, steps[1:])
	case reflect.Map:
		return set.entry(v, steps)
	case reflect.Slice:
		return set.item(v, name, steps)
	case reflect.Interface:
		return set.freeForm(v, name, steps)
	}
	return fmt.Errorf("%s is a single value, and has no field %s", name, steps[0])
}

// freeForm changes a part of a value that has no type, such as the values of a chart.
func (set setter) freeForm(v reflect.Value, name string, steps []string) error {
	content := reflect.ValueOf(map[string]any{})
	if !v.IsNil() {
		content = v.Elem()
	}
	settable := reflect.New(content.Type()).Elem()
	settable.Set(content)
	if err := set.descend(settable, name, steps); err != nil {
		return err
	}
	v.Set(settable)
	return nil
}

func (set setter) entry(v reflect.Value, steps []string) error {
	n := keyLength(v, steps)
	name := strings.Join(steps[:n], ".")
	key := reflect.ValueOf(name).Convert(v.Type().Key())
	entry := reflect.New(v.Type().Elem()).Elem()
	have := v.MapIndex(key)
	if have.IsValid() {
		entry.Set(have)
	}
	switch err := set.descend(entry, name, steps[n:]); {
	case err != nil, set == nil && !have.IsValid():
		return err
	case set == nil && n == len(steps):
		entry = reflect.Value{} // deletes the key
	case v.IsNil():
		v.Set(reflect.MakeMap(v.Type()))
	}
	v.SetMapIndex(key, entry)
	return nil
}

// keyLength returns how many steps form a key of a map. Keys may contain dots, as in vm.swappiness and bond0.100.
func keyLength(v reflect.Value, steps []string) int {
	kind := v.Type().Elem().Kind()
	if !slices.Contains([]reflect.Kind{reflect.Struct, reflect.Map, reflect.Pointer, reflect.Interface}, kind) {
		return len(steps)
	}
	n := 1
	// No field begins with a digit, but the index of a list in a free-form value does.
	for kind != reflect.Interface && n < len(steps) && steps[n][0] >= '0' && steps[n][0] <= '9' {
		n++
	}
	for longer := len(steps); longer > n; longer-- {
		if v.MapIndex(reflect.ValueOf(strings.Join(steps[:longer], ".")).Convert(v.Type().Key())).IsValid() {
			return longer
		}
	}
	if known := fieldsOf(v.Type().Elem()); len(known) > 0 && n+1 < len(steps) { // a new key, as in m1.small.cpus
		if _, isField := known[strings.ToLower(steps[n])]; !isField {
			_, isField = known[strings.ToLower(steps[n+1])]
			if isField {
				return n + 1
			}
		}
	}
	return n
}

// item changes an item of a list. The index after the last one appends an item.
func (set setter) item(v reflect.Value, name string, steps []string) error {
	i, err := strconv.Atoi(steps[0])
	known := fieldsOf(v.Type().Elem())
	for _, key := range []field{known["mac"], known["name"]} {
		if err != nil && key.Type != nil && key.Type.Kind() == reflect.String {
			return set.keyedItem(v, name, key, steps)
		}
	}
	switch {
	case err != nil || i < 0 || i > v.Len() || i == v.Len() && set == nil:
		return fmt.Errorf("%s is a list of length %d; want the index of an item, counted from 0, not %q",
			name, v.Len(), steps[0])
	case set == nil && len(steps) == 1:
		v.Set(reflect.AppendSlice(v.Slice(0, i), v.Slice(i+1, v.Len())))
		return nil
	case i == v.Len():
		v.Set(reflect.Append(v, reflect.Zero(v.Type().Elem())))
	}
	return set.descend(v.Index(i), name, steps[1:])
}

// keyedItem changes the item of a list that has a value in the field key, as plans name it. A new value appends an
// item. It may contain dots, as in registry.example.
func (set setter) keyedItem(v reflect.Value, name string, key field, steps []string) error {
	known := fieldsOf(v.Type().Elem())
	n := 1
	for n < len(steps) && known[strings.ToLower(steps[n])].Type == nil {
		n++
	}
	value := strings.Join(steps[:n], ".")
	i := 0
	for i < v.Len() && !strings.EqualFold(v.Index(i).FieldByIndex(key.Index).String(), value) {
		i++
	}
	if i == v.Len() && (set == nil || n == len(steps) && n > 1) { // the last step may be a misspelled field
		return fmt.Errorf("%s has no item with the %s %q; the fields of an item are %s", name, key.Name, value,
			strings.Join(names(known), ", "))
	}
	if err := set.item(v, name, append([]string{strconv.Itoa(i)}, steps[n:]...)); err != nil || set == nil {
		return err
	}
	if own := v.Index(i).FieldByIndex(key.Index); own.IsZero() {
		own.SetString(value)
	}
	return nil
}
