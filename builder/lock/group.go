package lock

import (
	"cmp"
	"slices"

	"roost/builder/deb"
)

// groups splits the chosen packages into installation groups. A group holds the packages that its requirements need
// and that no lower group has. Every dependency is thus in the same or a lower group, and a change in one group does
// not affect those below.
func (g *graph) groups(requirements []requirement, chosen []*deb.Package) []Group {
	in := make(map[int]bool, len(chosen))
	for _, p := range chosen {
		in[g.number[p]] = true
	}
	type layer struct {
		number int
		name   string
	}
	layers := []layer{{layerBase, GroupBase}, {layerKernel, GroupKernel}}
	for i, name := range g.universe.recipe.Layers {
		layers = append(layers, layer{i, name})
	}
	placed := map[int]bool{}
	var groups []Group
	for _, l := range layers {
		var members []int
		for i := range requirements {
			if requirements[i].layer == l.number {
				members = g.collect(g.number[requirements[i].pkg], in, placed, members)
			}
		}
		if len(members) == 0 {
			continue
		}
		group := Group{Name: l.name}
		for _, v := range members {
			group.Packages = append(group.Packages, Pin(g.packages[v]))
		}
		slices.SortFunc(group.Packages, func(a, b Package) int { return cmp.Compare(a.Name, b.Name) })
		groups = append(groups, group)
	}
	return groups
}

// collect adds v and its dependencies to members, unless they are already in a group.
func (g *graph) collect(v int, in, placed map[int]bool, members []int) []int {
	if placed[v] {
		return members
	}
	placed[v] = true
	members = append(members, v)
	for _, solutions := range g.needs[v] {
		if slices.ContainsFunc(solutions, func(s int) bool { return placed[s] }) {
			continue
		}
		if i := slices.IndexFunc(solutions, func(s int) bool { return in[s] }); i >= 0 {
			members = g.collect(solutions[i], in, placed, members)
		}
	}
	return members
}

// Pin returns the entry of a package in a lock.
func Pin(p *deb.Package) Package {
	out := Package{
		Name: p.Name, Version: p.Version, Architecture: p.Architecture, Suite: p.Suite,
		File: p.Filename, Size: p.Size, Installed: p.InstalledSize << 10, SHA256: p.SHA256,
	}
	if isStandalone(p) {
		out.File = ""
		out.Deb = p.Filename
	}
	return out
}
