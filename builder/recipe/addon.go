package recipe

import (
	"fmt"

	"go.yaml.in/yaml/v3"

	"roost/images"
)

// addons decodes the kernel's add-ons. One without arguments removes that of an included file.
func (d *decoder) addons(n *yaml.Node) (list images.Addons) {
	once := d.once("add-on")
	d.list(n, "addons", func(n *yaml.Node) {
		var a images.Addon
		seen := d.mapping(n, "add-on",
			field{"name", func(n *yaml.Node) {
				var ok bool
				a.Name, ok = d.text(n, "name")
				if _, err := images.ParseName(a.Name); ok && err != nil {
					d.report(n, err.Error(), `write a name like "iommu-passthrough"`)
				}
			}},
			field{"arguments", func(n *yaml.Node) { a.Arguments = d.addonArguments(n) }},
		)
		if d.require(n, seen, "add-on", "name", "arguments") && once(n, a.Name) {
			list = append(list, a)
		}
	})
	return list
}

func (d *decoder) addonArguments(n *yaml.Node) (list []string) {
	d.list(n, "arguments", func(n *yaml.Node) {
		s, ok := d.text(n, "kernel argument")
		if err := images.CheckAddonArgument(s); ok && err != nil {
			d.report(n, fmt.Sprintf("an add-on cannot have %q: %v", shorten(s), err), "correct or delete it")
		}
		list = append(list, s)
	})
	return list
}
