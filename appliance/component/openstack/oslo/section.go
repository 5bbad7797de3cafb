// Package oslo writes the files of oslo.config, from which OpenStack's services read their settings.
package oslo

import (
	"fmt"
	"slices"
	"strings"
)

// Section is a section of a file. The zero value is omitted.
type Section struct {
	Name   string
	Values []string // keys alternating with their values; a key may repeat
}

// NewSection returns a section. Its keys alternate with their values.
func NewSection(name string, values ...string) Section { return Section{Name: name, Values: values} }

// Format returns the text of a file. It escapes the values, so that oslo.config substitutes no variables in them.
func Format(sections ...Section) string {
	var b strings.Builder
	for _, s := range sections {
		if s.Name == "" {
			continue
		}
		fmt.Fprintf(&b, "[%s]\n", s.Name)
		for pair := range slices.Chunk(s.Values, 2) {
			fmt.Fprintf(&b, "%s = %s\n", pair[0], strings.ReplaceAll(pair[1], "$", "$$"))
		}
	}
	return b.String()
}
