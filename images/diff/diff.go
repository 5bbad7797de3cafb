// Package diff compares two releases by their documents. It does no I/O.
//
// Promises: a document that either release is missing is reported as not compared, never as unchanged or as entirely
// added; and the rules for versions of components are those that a site applies.
//
// Rejected: reading the root images, which would add links, modes and owners, but download hundreds of megabytes
// instead of a few.
package diff

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"roost/images"
	"roost/images/debversion"
	"roost/images/sbom"
)

// Release is the documents of a release. Only Document is required.
type Release struct {
	Document  *images.Release
	Contents  *images.Contents
	Inventory *sbom.Inventory
}

func (r Release) String() string { return r.Document.Name + " " + string(r.Document.Version) }

// Diff is the changes from one release to another. Its lists are sorted by name, and omitted if they are empty.
type Diff struct {
	Blockers []string `json:"blockers,omitempty"` // why a site may be unable to make the update
	NoReturn []string `json:"noReturn,omitempty"` // why a site may be unable to roll it back

	System      []Change `json:"system,omitempty"` // kernel, boot loader, requirements and update settings
	CommandLine []Change `json:"commandLine,omitempty"`
	Addons      []Change `json:"addons,omitempty"`
	Drivers     []Change `json:"drivers,omitempty"` // drivers for the system disk
	Components  []Change `json:"components,omitempty"`
	Gates       []Change `json:"gates,omitempty"`
	Units       []Change `json:"units,omitempty"`
	Ports       []Change `json:"ports,omitempty"`
	Setuid      []Change `json:"setuid,omitempty"`
	State       []Change `json:"state,omitempty"`
	Packages    []Change `json:"packages,omitempty"`
	Modules     []Change `json:"goModules,omitempty"`
	Files       []Change `json:"files,omitempty"`

	NotCompared []string `json:"notCompared"`
}

// Change is one item that differs.
type Change struct {
	Name string `json:"name"`
	// added, removed or changed; for a package also upgraded, downgraded or rebuilt
	Kind    string `json:"change"`
	From    string `json:"from,omitempty"`
	To      string `json:"to,omitempty"`
	Source  string `json:"source,omitempty"`  // source package of a package
	Package string `json:"package,omitempty"` // package of a file
}

// Modules is the directory of the kernel's modules in the names of changes. It has no version, so that the modules
// of two kernels are compared with each other.
const Modules = "/usr/lib/modules/*/"

// Compare returns the changes from a to b.
func Compare(a, b Release) *Diff {
	of := func(list func(Release) items) []Change { return changes(list(a), list(b)) }
	d := &Diff{
		System: of(system), CommandLine: of(arguments), Addons: of(addons), Gates: of(gates),
		NotCompared: []string{"links, directories, and owners and modes of files: an SBOM does not list them"},
	}
	if len(d.CommandLine) == 0 && commandLine(a) != commandLine(b) { // the last console= wins, for example
		d.CommandLine = []Change{{Name: "order", Kind: "changed", From: commandLine(a), To: commandLine(b)}}
	}
	both := func(what, document string, has func(Release) bool) bool {
		for _, r := range []Release{a, b} {
			if !has(r) {
				d.NotCompared = append(d.NotCompared, fmt.Sprintf("%s: %s has no %s", what, r, document))
				return false
			}
		}
		return true
	}
	if both("disk drivers", "list of them", func(r Release) bool { return len(r.Document.Drivers) > 0 }) {
		d.Drivers = changes(set(a.Document.Drivers), set(b.Document.Drivers))
	}
	d.Units = changes(set(a.Document.Units), set(b.Document.Units))
	if both("components, ports, setuid programs and state", "readable list of contents",
		func(r Release) bool { return r.Contents != nil }) {
		d.Components = of(components)
		d.Ports = of(ports)
		d.Setuid = of(setuid)
		d.State = of(state)
		d.Units = changes(set(a.Contents.Units), set(b.Contents.Units)) // without masked units
	}
	if both("packages, Go modules and files", "readable SBOM", func(r Release) bool { return r.Inventory != nil }) {
		d.Packages = Packages(a.Inventory.Packages, b.Inventory.Packages)
		d.Modules = of(modules)
		d.Files = files(a, b)
	}
	declares := func(r Release) bool { return r.Document.Declaration != nil }
	if both("series of components", "declaration of them", declares) {
		d.checkSeries(a.Document.Declaration, b.Document.Declaration, b)
	}
	d.checkDocuments(a, b)
	return d
}

// items maps names to the values that are compared.
type items map[string]string

func set(names []string) items {
	all := items{}
	for _, name := range names {
		all[name] = ""
	}
	return all
}

// add records one of several values of a name.
func (all items) add(name, value string) {
	values := []string{value}
	if old, ok := all[name]; ok {
		values = append(strings.Split(old, ", "), value)
	}
	slices.Sort(values)
	all[name] = strings.Join(slices.Compact(values), ", ")
}

func changes(a, b items) (list []Change) {
	names := maps.Clone(a)
	maps.Copy(names, b)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		from, inA := a[name]
		to, inB := b[name]
		c := Change{Name: name, Kind: "changed", From: from, To: to}
		switch {
		case !inA:
			c.Kind = "added"
		case !inB:
			c.Kind = "removed"
		case from == to:
			continue
		}
		list = append(list, c)
	}
	return list
}

// Packages returns the changes from one list of packages to another.
func Packages(a, b []sbom.Package) []Change {
	var versions, sums [2]items
	sources := items{}
	for i, packages := range [][]sbom.Package{a, b} {
		versions[i] = items{}
		sums[i] = items{}
		for _, p := range packages {
			versions[i][p.Name] = string(p.Version)
			sources[p.Name] = p.Source
			sums[i][p.Name] = string(p.Version) + " " + p.SHA256
		}
	}
	list := changes(sums[0], sums[1])
	for i := range list {
		c := &list[i]
		c.From = versions[0][c.Name]
		c.To = versions[1][c.Name]
		c.Source = sources[c.Name]
		if c.Kind == "changed" {
			order := debversion.Version(c.To).Compare(debversion.Version(c.From))
			c.Kind = []string{"downgraded", "rebuilt", "upgraded"}[order+1]
		}
	}
	return list
}

func files(a, b Release) []Change {
	var sums [2]items
	owners := items{}
	for i, r := range []Release{a, b} {
		sums[i] = items{}
		for _, f := range r.Inventory.Files {
			if rest, ok := strings.CutPrefix(f.Path, "/usr/lib/modules/"+r.Document.Kernel+"/"); ok {
				f.Path = Modules + rest
			}
			sums[i][f.Path] = f.SHA256
			owners[f.Path] = f.Package
		}
	}
	list := changes(sums[0], sums[1])
	for i := range list {
		list[i].Package = owners[list[i].Name]
	}
	return list
}

func modules(r Release) items {
	all := items{}
	for _, m := range r.Inventory.Modules {
		all.add(m.Path, cmp.Or(m.Version, "(devel)"))
	}
	return all
}
