package recipe

import (
	"cmp"
	"fmt"
	"slices"

	"roost/builder/distribution"
	"roost/images"
)

// merge merges up into r: scalars replace, lists are appended, and keyed entries replace the entry with the same key.
func (r *Recipe) merge(up *part, layer string) {
	override(&r.Name, up.Name)
	override(&r.Version, up.Version)
	override(&r.Description, up.Description)
	override(&r.Architecture, up.Architecture)
	override(&r.Boot, up.Boot)
	override(&r.Base.Distribution, up.Base.Distribution)
	override(&r.distributionAt, up.distributionAt)
	override(&r.Base.Minimum, up.Base.Minimum)
	replaced := up.Base.Suites
	if up.replaceSuites {
		replaced = slices.Concat(replaced, r.Base.Suites)
		r.Base.Suites = nil
	}
	r.prioritized = slices.DeleteFunc(r.prioritized, func(name string) bool {
		return slices.ContainsFunc(replaced, func(s Suite) bool { return s.Name == name }) ||
			slices.ContainsFunc(up.Archives, func(a Archive) bool { return a.Name == name })
	})
	r.prioritized = append(r.prioritized, up.prioritized...)
	r.Base.Suites = mergeByKey(r.Base.Suites, up.Base.Suites, func(s Suite) string { return s.Name })
	r.Archives = mergeByKey(r.Archives, up.Archives, func(a Archive) string { return a.Name })
	r.addPackages(up.Packages, layer)
	for i := range up.Recommends {
		up.Recommends[i].Layer = len(r.Layers) - 1 // a new layer would make existing locks stale
	}
	r.Recommends = mergeByKey(r.Recommends, up.Recommends, func(p Package) string { return p.Name })
	r.Coexist = mergeByKey(r.Coexist, up.Coexist, func(p Package) string { return p.Name })
	r.Pins = append(r.Pins, up.Pins...)
	r.Exclude = mergeByKey(r.Exclude, up.Exclude, func(e Exclusion) string { return e.Name })
	r.Provided = mergeByKey(r.Provided, up.Provided, func(p Provision) string { return p.Name })
	r.Kernel.merge(&up.Kernel)
	r.Remove = append(r.Remove, up.Remove...)
	r.Moves = append(r.Moves, up.Moves...)
	r.Edits = append(r.Edits, up.Edits...)
	r.Files = addFiles(r.Files, up.Files)
	r.Units.merge(&up.Units)
	r.Groups = mergeByKey(r.Groups, up.Groups, func(g Group) string { return g.Name })
	r.Users = mergeByKey(r.Users, up.Users, func(u User) string { return u.Name })
	r.Sysctl = mergeByKey(r.Sysctl, up.Sysctl, func(s Setting) string { return s.Key })
	r.Programs = mergeByKey(r.Programs, up.Programs, func(p Program) string { return p.Name })
	r.Containers = mergeByKey(r.Containers, up.Containers, func(c Container) string { return c.Name })
	for _, c := range up.Components {
		c.Layer = layer
		r.Components = append(r.Components, c)
	}
	r.State = mergeByKey(r.State, up.State, func(s State) string { return s.Path })
	r.Ports = mergeByKey(r.Ports, up.Ports, func(p Port) string { return fmt.Sprint(p.Number, p.Protocol) })
	r.Services = mergeByKey(r.Services, up.Services, func(s Service) string { return s.Name })
	r.Gates = mergeByKey(r.Gates, up.Gates, func(g images.Gate) string { return g.Name })
	r.gatePositions = mergeByKey(r.gatePositions, up.gatePositions, func(g gatePosition) string { return g.name })
	override(&r.Slot.Root, up.Slot.Root)
	override(&r.Slot.Verity, up.Slot.Verity)
	override(&r.Slot.State, up.Slot.State)
	override(&r.Needs.Memory, up.Needs.Memory)
	override(&r.Update.Tries, up.Update.Tries)
	override(&r.Update.GateSeconds, up.Update.GateSeconds)
	override(&r.Update.RollbackFloor, up.Update.RollbackFloor)
}

// override replaces *below with above if above is set.
func override[T comparable](below *T, above T) {
	var zero T
	if above != zero {
		*below = above
	}
}

// mergeByKey appends above to below. An entry whose key already exists replaces the existing entry.
func mergeByKey[T any](below, above []T, key func(T) string) []T {
	index := make(map[string]int, len(below))
	for i, e := range below {
		index[key(e)] = i
	}
	for _, e := range above {
		if i, ok := index[key(e)]; ok {
			below[i] = e
			continue
		}
		below = append(below, e)
	}
	return below
}

// addFiles is mergeByKey for files. An existing directory keeps the attributes that the upper entry does not set,
// because many source trees share directories.
func addFiles(below, above []File) []File {
	index := make(map[string]int, len(below))
	for i, f := range below {
		index[f.Path] = i
	}
	lower := len(below)
	for _, f := range above {
		i, ok := index[f.Path]
		switch {
		case ok && f.Directory && below[i].Directory:
			below[i] = below[i].mergeDirectory(f)
		case ok && i < lower:
			below[i] = f
		default: // a duplicate file is an error, see validatePaths
			index[f.Path] = len(below)
			below = append(below, f)
		}
	}
	return below
}

// mergeDirectory returns directory f with the attributes set by up, a later entry for the same directory.
func (f File) mergeDirectory(up File) File {
	if up.KeepMode {
		up.Mode = f.Mode
		up.KeepMode = f.KeepMode
	}
	if up.KeepOwner {
		up.Owner = f.Owner
		up.Group = f.Group
		up.KeepOwner = f.KeepOwner
	}
	return up
}

// addPackages starts a layer for packages. A package that a lower layer requires stays in that layer, but takes the
// version, suite or .deb of the upper entry.
func (r *Recipe) addPackages(packages []Package, layer string) {
	if len(packages) == 0 {
		return
	}
	index := make(map[string]int, len(r.Packages))
	for i, p := range r.Packages {
		index[p.Name] = i
	}
	n := len(r.Layers)
	for _, p := range packages {
		i, ok := index[p.Name]
		if !ok {
			p.Layer = n
			r.Packages = append(r.Packages, p)
			continue
		}
		if p.Version != "" || p.Suite != "" || p.Deb != "" {
			p.Layer = r.Packages[i].Layer
			r.Packages[i] = p
		}
	}
	r.Layers = append(r.Layers, layer)
}

func (k *Kernel) merge(up *Kernel) {
	override(&k.Flavour, up.Flavour)
	override(&k.Version, up.Version)
	if up.Flavour != "" || up.Version != "" {
		k.At = up.At
	}
	k.Arguments = append(k.Arguments, up.Arguments...)
	k.Addons = mergeByKey(k.Addons, up.Addons, func(a images.Addon) string { return a.Name })
	k.Modules = append(k.Modules, up.Modules...)
	k.InitrdModules = append(k.InitrdModules, up.InitrdModules...)
	override(&k.Firmware, up.Firmware)
	k.FirmwareFiles = append(k.FirmwareFiles, up.FirmwareFiles...)
}

// merge moves every unit that up lists into the same list as in up.
func (u *Units) merge(up *Units) {
	named := slices.Concat(up.Enable, up.Disable, up.Mask)
	for _, list := range []*[]string{&u.Enable, &u.Disable, &u.Mask} {
		*list = slices.DeleteFunc(*list, func(s string) bool { return slices.Contains(named, s) })
	}
	u.Enable = append(u.Enable, up.Enable...)
	u.Disable = append(u.Disable, up.Disable...)
	u.Mask = append(u.Mask, up.Mask...)
	u.Define = mergeByKey(u.Define, up.Define, func(f UnitFile) string { return f.Name })
}

// finish sets defaults and sorts unordered lists, so that equivalent recipes are equal values.
func (r *Recipe) finish() {
	setDefault(&r.Base.Distribution, distribution.Default)
	setDefault(&r.Base.Minimum, "required")
	setDefault(&r.Slot.Root, 8*GiB)
	setDefault(&r.Slot.Verity, 96*MiB)
	setDefault(&r.Slot.State, GiB)
	setDefault(&r.Needs.Memory, 2*GiB)
	setDefault(&r.Update.Tries, 2)
	setDefault(&r.Update.GateSeconds, 300)
	r.importContainers()
	r.replacePackages()
	r.Recommends = slices.DeleteFunc(r.Recommends, func(p Package) bool {
		return slices.ContainsFunc(r.Packages, func(required Package) bool { return required.Name == p.Name }) ||
			slices.ContainsFunc(r.Exclude, func(e Exclusion) bool { return e.Name == p.Name })
	})
	r.Kernel.Addons = slices.DeleteFunc(r.Kernel.Addons, func(a images.Addon) bool { return len(a.Arguments) == 0 })
	slices.SortFunc(r.Kernel.Addons, func(a, b images.Addon) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(r.Files, func(a, b File) int { return cmp.Compare(a.Path, b.Path) })
	slices.SortFunc(r.State, func(a, b State) int { return cmp.Compare(a.Path, b.Path) })
	slices.SortFunc(r.Ports, func(a, b Port) int {
		return cmp.Or(cmp.Compare(a.Number, b.Number), cmp.Compare(a.Protocol, b.Protocol))
	})
	slices.SortFunc(r.Units.Define, func(a, b UnitFile) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(r.Sysctl, func(a, b Setting) int { return cmp.Compare(a.Key, b.Key) })
	slices.SortFunc(r.Exclude, func(a, b Exclusion) int { return cmp.Compare(a.Name, b.Name) })
	slices.SortFunc(r.Provided, func(a, b Provision) int { return cmp.Compare(a.Name, b.Name) })
	for _, list := range [][]string{r.Units.Enable, r.Units.Disable, r.Units.Mask} {
		slices.Sort(list)
	}
}

func setDefault[T comparable](v *T, value T) {
	var zero T
	if *v == zero {
		*v = value
	}
}
