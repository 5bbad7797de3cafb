// Package document reads the files that operators edit: the site file and the site and host configurations.
// It reads YAML or JSON, and reports errors with line numbers.
//
// A string field takes a scalar verbatim, so numeric names and serial numbers need no quotes. A text must be within
// the limits of package userfile.
package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"unicode/utf8"

	"roost/images/charset"
	"roost/images/userfile"
	"roost/images/yamlerror"
)

// Read decodes YAML or JSON into a struct with JSON tags. Unknown fields are errors, so that a misspelled field is not
// silently ignored.
func Read(text []byte, out any) error { return read(text, out, "the document", &checker{}) }

// ReadStrict is [Read] for files that no person watches being applied. It refuses what [Warnings] lists, and field
// names in another case.
func ReadStrict(text []byte, out any) error { return readStrict(text, out, "the document") }

func readStrict(text []byte, out any, name string) error {
	if err := read(text, out, name, &checker{exact: true}); err != nil {
		return err
	}
	if warnings := Warnings(text, out); len(warnings) > 0 {
		return errors.New(warnings[0])
	}
	return nil
}

func read(text []byte, out any, name string, c *checker) error {
	b, err := toJSON(text, reflect.TypeOf(out), name, c)
	if err != nil {
		return err
	}
	return decodeJSON(b, out)
}

// toJSON checks a text against a type, and converts it.
func toJSON(text []byte, t reflect.Type, name string, c *checker) ([]byte, error) {
	text = charset.Decode(text)
	if line := firstInvalidLine(text); line > 0 {
		return nil, fmt.Errorf("line %d is not UTF-8; save the file as UTF-8", line)
	}
	root, err := userfile.ParseYAML(text)
	if err != nil {
		return nil, syntaxError(text, err)
	}
	if err := checkUnquoted(root); err != nil {
		return nil, err
	}
	var tree any
	if err := userfile.DecodeYAML(root, &tree); err != nil { // also rejects recursive aliases
		return nil, decodeError(err)
	}
	if tree == nil {
		return nil, errors.New("the file is empty")
	}
	if err := c.check(root, name, t); err != nil {
		return nil, err
	}
	if err := userfile.DecodeYAML(root, &tree); err != nil {
		return nil, decodeError(err)
	}
	return json.Marshal(tree)
}

func decodeJSON(b []byte, out any) error {
	decoder := json.NewDecoder(bytes.NewReader(b))
	decoder.DisallowUnknownFields()
	decoder.UseNumber() // for fields of any type
	if err := decoder.Decode(out); err != nil {
		return errors.New(strings.TrimPrefix(err.Error(), "json: "))
	}
	return nil
}

// Warnings lists the parts of a text that [Read] has accepted for out, but ignores or probably misreads.
func Warnings(text []byte, out any) []string {
	text = charset.Decode(text)
	root, err := userfile.ParseYAML(text)
	var c checker
	if err != nil || c.check(root, "the document", reflect.TypeOf(out)) != nil {
		return nil
	}
	if s := yamlerror.Ignored(text); s != nil {
		return append(c.warnings, fmt.Sprintf("line %d: %s; %s", s.Line, s.Problem, s.Hint))
	}
	return c.warnings
}

// syntaxError adds the line and likely causes to an error of the parser.
func syntaxError(text []byte, err error) error {
	if userfile.IsOverLimit(err) {
		return err
	}
	s := yamlerror.Locate(text, err)
	switch {
	case strings.Contains(s.Problem, "cannot start any token"):
		s.Hint = "check for a tab, a no-break space, a Markdown fence, or an unclosed quote or bracket; " +
			"quote a value that begins with @, % or `"
	case strings.Contains(s.Problem, "control characters"):
		return decodeError(err) // the parser reports no line for it
	}
	return fmt.Errorf("line %d: %s; %s", s.Line, s.Problem, s.Hint)
}

func decodeError(err error) error { return errors.New(strings.TrimPrefix(err.Error(), "yaml: ")) }

// firstInvalidLine returns the number of the first line that is not UTF-8, or 0. A null byte, which YAML forbids,
// counts as such, because UTF-16 without a byte order mark has them.
func firstInvalidLine(text []byte) int {
	for i, line := range bytes.Split(text, []byte("\n")) {
		if !utf8.Valid(line) || bytes.IndexByte(line, 0) >= 0 {
			return i + 1
		}
	}
	return 0
}
