package images

import (
	"fmt"
	"slices"
	"strings"
)

// Template is a text with {{name}} placeholders for host and site values. A recipe declares templates, and the host
// renders them at boot and whenever its configuration changes.
//
// Templates only substitute values: there are no conditions, loops or functions. Files that need those are generated
// by code specific to their format.
type Template []templatePart

// templatePart is either literal text or the name of a placeholder.
type templatePart struct{ text, name string }

// TemplateNames returns the valid placeholder names. None of the values is secret.
//
//	address      first configured address of the host, without prefix length
//	hostname     name of the host
//	id           number of the host in the site; stable across address and name changes
//	site         name of the site
//	controller   address of the site's first controller
//	nameserver   first configured name server; nameservers: all of them, comma-separated
//	timeserver   first time server; timeservers: all of them, comma-separated
func TemplateNames() []string {
	return []string{"address", "controller", "hostname", "id", "nameserver", "nameservers", "site",
		"timeserver", "timeservers"}
}

// ParseTemplate parses a template. It returns an error for an unknown placeholder.
func ParseTemplate(s string) (Template, error) {
	var t Template
	for {
		text, rest, found := strings.Cut(s, "{{")
		t = append(t, templatePart{text: text})
		if !found {
			return t, nil
		}
		name, after, closed := strings.Cut(rest, "}}")
		if !closed {
			return nil, fmt.Errorf("cannot read template: \"{{\" without \"}}\"")
		}
		if !slices.Contains(TemplateNames(), name) {
			return nil, fmt.Errorf("cannot read template: unknown placeholder %q", name)
		}
		t = append(t, templatePart{name: name})
		s = after
	}
}

// Expand substitutes the values. It rejects a value that is missing or empty, or that contains anything but printable
// ASCII without quotes and backslashes, because such a value could inject a setting in most file formats.
func (t Template) Expand(values map[string]string) (string, error) {
	var b strings.Builder
	for _, p := range t {
		b.WriteString(p.text)
		if p.name == "" {
			continue
		}
		v := values[p.name]
		if v == "" || strings.ContainsFunc(v, func(r rune) bool {
			return r <= ' ' || r > '~' ||
				strings.ContainsRune("\"'\\`$#;=", r)
		}) {
			return "", fmt.Errorf("cannot use %q as %s in a file", v, p.name)
		}
		b.WriteString(v)
	}
	return b.String(), nil
}
