package tree

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"roost/appliance/spec"
	"roost/appliance/spec/patch"
)

// bareKeys returns the lines of the keys that have no value at all. YAML reads them as null.
func bareKeys(n *yaml.Node, prefix string) map[string]int {
	lines := map[string]int{}
	if n.Alias != nil {
		n = n.Alias
	}
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		switch key, value := n.Content[i], n.Content[i+1]; {
		case value.Tag == "!!null" && value.Value == "":
			lines[prefix+key.Value] = key.Line
		case key.Value == "<<":
			maps.Copy(lines, bareKeys(value, prefix))
		default:
			maps.Copy(lines, bareKeys(value, prefix+key.Value+"."))
		}
	}
	return lines
}

// CheckBareKeys warns of each key without a value that changes a site's order; before is the patch of its last one.
// Such a key means null. It is an error if the last order has fields below it, because deleting the
// last of those leaves it behind.
func (t Tree) CheckBareKeys(group, site string, before patch.Object) (warnings []string, err error) {
	was := patch.Flatten(before)
	is := patch.Flatten(t.For(group, site))
	for _, field := range slices.Sorted(maps.Keys(is)) {
		var where string
		for _, name := range layers(group, site) {
			if line := t[name].bare[field]; line > 0 {
				where = fmt.Sprintf("%s, line %d", name, line)
			}
		}
		if old, owned := was[field]; is[field] != nil || where == "" || owned && old == nil {
			continue
		}
		text := fmt.Sprintf("%s: %s has no value, which removes all of it from the site; delete the line to keep the "+
			"site's values, or write null to remove them", where, field)
		for below, value := range was {
			if value != nil && strings.HasPrefix(below, field+".") {
				return nil, fmt.Errorf("cannot use %s", text)
			}
		}
		warnings = append(warnings, text)
	}
	return warnings, nil
}

// removedSection returns the section that contains a field and that a flattened patch removes, or "".
func removedSection(flat patch.Object, field string) string {
	for section, value := range flat {
		if value == nil && strings.HasPrefix(field, section+".") {
			return section
		}
	}
	return ""
}

// Removals describes the values that a patch removes from a site's configuration, with one line for each.
func Removals(have *spec.SiteConfig, changes patch.Object) (lines []string) {
	flat := patch.Flatten(changes)
	maps.DeleteFunc(flat, func(_ string, value any) bool { return value != nil })
	if len(flat) == 0 { // a large configuration is expensive to convert
		return nil
	}
	for field, value := range patch.Flatten(objectOf(have.Public())) {
		if _, named := flat[field]; value != nil && (named || removedSection(flat, field) != "") {
			lines = append(lines, "removes the site's "+field+": "+show(value))
		}
	}
	slices.Sort(lines)
	return lines
}
