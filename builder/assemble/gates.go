package assemble

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"roost/builder/recipe"
	"roost/builder/tree"
	"roost/images/spelling"
)

// runtimeUnits maps the prefix of a component's name to the prefixes of the units that roostd writes for it at run
// time.
var runtimeUnits = map[string][]string{
	"ceph":       {"ceph-"},
	"kubernetes": {"kube-", "kubelet.", "ingress.", "volumed."},
	"openstack":  {"openstack-"},
}

// gateWarnings reports the health gates whose unit is not in the image. This is not an error, because a generator may
// create the unit at boot.
func gateWarnings(r *recipe.Recipe, t tree.Tree) (warnings []string) {
	units := unitNames(r, t)
	for _, g := range r.Gates {
		template, _ := splitInstance(g.Unit)
		if g.Kind != "unit" || slices.Contains(units, g.Unit) || slices.Contains(units, template) ||
			isRuntimeUnit(r, g.Unit) {
			continue
		}
		fix := "correct the name, or add the unit under units.define"
		if near := nearestUnit(g.Unit, units); near != "" {
			fix = fmt.Sprintf("did you mean %q?", near)
		}
		warnings = append(warnings, fmt.Sprintf("%shealth gate %s will fail, because the image has no unit %s: %s",
			where(r.GatePosition(g.Name)), g.Name, g.Unit, fix))
	}
	return warnings
}

// unitNames lists the unit files of the image, and those that hosts render from the recipe's templates.
func unitNames(r *recipe.Recipe, t tree.Tree) (names []string) {
	add := func(file string) {
		if strings.HasSuffix(path.Dir(file), "/systemd/system") {
			names = append(names, path.Base(file))
		}
	}
	for _, dir := range []string{localUnits, vendorUnits, "/usr/local/lib/systemd/system"} {
		for _, e := range t.Under(dir) {
			add(e.Path)
		}
	}
	for _, f := range r.Files {
		add(f.Path)
	}
	return names
}

// isRuntimeUnit reports whether systemd or roostd may create a unit without a file in the image.
func isRuntimeUnit(r *recipe.Recipe, unit string) bool {
	if slices.Contains([]string{".mount", ".automount", ".swap", ".device", ".slice", ".scope"}, path.Ext(unit)) {
		return true
	}
	for _, c := range r.Components {
		family, _, _ := strings.Cut(c.Name, "-")
		if slices.ContainsFunc(runtimeUnits[family], func(p string) bool { return strings.HasPrefix(unit, p) }) {
			return true
		}
	}
	return false
}

// nearestUnit returns the unit of the same type with the most similar name, or "" if none is similar.
func nearestUnit(unit string, units []string) string {
	suffix := path.Ext(unit)
	var stems []string
	for _, u := range units {
		if stem, ok := strings.CutSuffix(u, suffix); ok {
			stems = append(stems, stem)
		}
	}
	if near := spelling.Nearest(strings.TrimSuffix(unit, suffix), stems); near != "" {
		return near + suffix
	}
	return ""
}
