package statedir

import (
	"slices"
	"strings"

	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images"
)

// isBuiltIn reports whether a component is one of Roost's. Their data has items of other kinds, or is derivable.
func isBuiltIn(component string) bool {
	return slices.Contains(
		[]string{"ceph", "kubernetes", "openstack-controller", "openstack-compute", "openstack-rbd"}, component)
}

// Declared returns the directories of a release that need backups, sorted. A cache, which a rollback drops, needs none.
// One that is inside another is part of that.
func Declared(components []images.Component, groups []images.Service) (paths []string) {
	for _, c := range components {
		for _, dir := range c.State {
			if !isBuiltIn(c.Name) && dir.Rollback != "drop" {
				paths = append(paths, dir.Path)
			}
		}
	}
	for _, g := range groups {
		if g.Data.Path != "" && g.Name != spec.CloudGroup {
			paths = append(paths, g.Data.Path)
		}
	}
	const own = "/" + linux.StateDir // a restore must not replace the host's identity, or the site's store
	paths = slices.DeleteFunc(paths, func(path string) bool { return isWithin(path, own) || isWithin(own, path) })
	slices.Sort(paths)
	paths = slices.Compact(paths)
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		return slices.ContainsFunc(paths, func(outer string) bool { return outer != path && isWithin(path, outer) })
	})
}

// isWithin reports whether a path is a directory, or below it.
func isWithin(path, dir string) bool { return path == dir || strings.HasPrefix(path, dir+"/") }
