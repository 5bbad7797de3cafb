package reference

import (
	"strings"

	"roost/images/schema"
)

const (
	helpColumns = 80
	helpIndent  = "      "
)

// SiteConfigHelp describes the top-level fields of the site configuration, as indented lines for a command's help.
func SiteConfigHelp() string { return help(siteConfig()) }

// HostConfigHelp describes the top-level fields of a host configuration, as indented lines for a command's help.
func HostConfigHelp() string { return help(hostConfig()) }

func help(s *schema.Schema, err error) string {
	if err != nil {
		panic(err) // the input is compiled in, and tested
	}
	var lines []string
	for _, name := range s.PropertyOrder {
		f := schema.Field{Path: name, Schema: s.Properties[name]}
		lines = append(lines, "  "+name+": "+f.TypeName())
		lines = append(lines, wrap(f.Description)...)
		for _, detail := range [][2]string{
			{"Values", f.Values()}, {"Default", f.DefaultText()}, {"Example", f.ExampleText()}, {"Fields", children(f)},
		} {
			if detail[1] != "" {
				lines = append(lines, wrap(detail[0]+": "+detail[1])...)
			}
		}
	}
	return strings.Join(lines, "\n")
}

// children lists the fields directly below f.
func children(f schema.Field) string {
	var names []string
	for fields := schema.Fields(f.Schema); len(fields) > 0; fields = fields[1+len(schema.Fields(fields[0].Schema)):] {
		names = append(names, strings.TrimPrefix(fields[0].Path, "[]."))
	}
	return strings.Join(names, ", ")
}

// wrap breaks text into indented lines.
func wrap(text string) (lines []string) {
	for word := range strings.FieldsSeq(text) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+1+len(word) <= helpColumns {
			lines[last] += " " + word
		} else {
			lines = append(lines, helpIndent+word)
		}
	}
	return lines
}
