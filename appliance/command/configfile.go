package command

import (
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"

	"roost/appliance/spec/document"
)

// readConfig reads a configuration. Unknown fields are errors, so that a misspelled field is not ignored.
func readConfig(file string, stdin io.Reader, into any, verb string) error {
	read := func() ([]byte, error) { return os.ReadFile(file) }
	if file == "-" {
		read = func() ([]byte, error) { return io.ReadAll(stdin) }
	}
	text, err := read()
	if err != nil {
		return fmt.Errorf("cannot read configuration: %w", err)
	}
	if err := document.Read(text, into); err != nil {
		return fmt.Errorf("cannot read configuration: %w; %s --help lists the fields", err, verb)
	}
	return nil
}

// fieldsOf returns the names of a configuration's top-level fields.
func fieldsOf[T any]() (names []string) {
	for _, f := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			names = append(names, name)
		}
	}
	return names
}
