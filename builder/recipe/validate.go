package recipe

import (
	"fmt"
	"maps"
	"path"
	"slices"

	"roost/builder/distribution"
)

// validate runs the checks that need the merged recipe. Missing fields are reported at top.
func (r *Recipe) validate(d *decoder, top Position, updateAt Position) {
	for _, f := range []struct {
		missing      bool
		name, sample string
	}{
		{r.Name == "", "name", "name: edge"},
		{r.Version == "", "version", `version: "1.0"`},
		{r.Architecture == "", "architecture", "architecture: amd64"},
		{len(r.Base.Suites) == 0, "base.suites", `base: {suites: [{name: trixie, components: [main]}]}`},
	} {
		if f.missing {
			d.reportAt(top, fmt.Sprintf("the recipe is missing field %q", f.name),
				fmt.Sprintf("add '%s', here or in a file it includes", f.sample))
		}
	}
	if r.Update.RollbackFloor.Compare(r.Version) > 0 {
		d.reportAt(updateAt, fmt.Sprintf("rollbackFloor %s is newer than the release itself, %s",
			r.Update.RollbackFloor, r.Version), "write this version or an older one")
	}
	if need := verityFor(r.Slot.Root); r.Slot.Verity < need {
		d.reportAt(top, fmt.Sprintf("slot.verity of %s is too small for a root of %s", r.Slot.Verity, r.Slot.Root),
			fmt.Sprintf("write at least %s", need))
	}
	r.validateDistribution(d)
	r.validatePackages(d)
	r.validateAccounts(d)
	r.validatePaths(d)
	r.validateComponents(d)
	r.validateServices(d)
}

// validateDistribution checks that the suites and the kernel are those of the recipe's distribution.
func (r *Recipe) validateDistribution(d *decoder) {
	own := r.Distribution()
	for _, s := range r.Base.Suites {
		codename := s.codename()
		for _, name := range distribution.Names() {
			if other := distribution.Named(name); name != own.Name && slices.Contains(other.Codenames, codename) {
				d.reportAt(s.At, fmt.Sprintf("%s is a suite of %s in a recipe for %s", s.Name, other.Title, own.Title),
					"use one distribution; base.replaceSuites discards the suites of included files")
			}
		}
		for _, c := range s.Components {
			if !slices.Contains(own.Components, c) {
				d.reportAt(s.At, fmt.Sprintf("%s has no component %s", own.Title, c), didYouMean(c, own.Components))
			}
		}
	}
	if f := r.Kernel.Flavour; f != "" && own.Kernels[f] == "" {
		d.reportAt(r.Kernel.At, fmt.Sprintf("%s has no %s kernel", own.Title, f), "write \"flavour: standard\"")
	}
	if own.Experimental {
		r.warnings = append(r.warnings, Error{r.distributionAt, own.Title + " is experimental",
			"test the image on your hardware before you deploy it"})
	}
}

// validateComponents checks the references of components and container images.
func (r *Recipe) validateComponents(d *decoder) {
	var programs, packages []string
	contained := map[string]bool{}
	for _, p := range r.Programs {
		programs = append(programs, p.Name)
	}
	for _, p := range r.Packages {
		packages = append(packages, p.Name)
	}
	for _, c := range r.Containers {
		contained[c.Program] = true
		if c.Program != "" && !slices.Contains(programs, c.Program) {
			d.reportAt(c.At, fmt.Sprintf("%q is not a program of this recipe", c.Program),
				didYouMean(c.Program, programs))
		}
	}
	for _, p := range r.Programs {
		if p.Target == "" && !contained[p.Name] {
			d.reportAt(p.At, fmt.Sprintf("program %s is neither in the image nor in a container image", p.Name),
				"add \"target: …\", or name it under oci")
		}
	}
	named := map[string]Position{}
	for _, c := range r.Components {
		if at, twice := named[c.Name]; twice {
			d.reportAt(c.At, fmt.Sprintf("component %s is also at %s", c.Name, at), "give each its own name")
		}
		named[c.Name] = c.At
		if c.Of != "" && !slices.Contains(programs, c.Of) && !slices.Contains(packages, c.Of) {
			d.reportAt(c.At, fmt.Sprintf("%q is neither a program nor a package of this recipe", c.Of),
				didYouMean(c.Of, slices.Concat(programs, packages)))
		}
	}
}

// verityFor returns the space, rounded up to MiB, that the SHA-256 hash tree and superblock of a root of that size
// take in 4096-byte blocks.
func verityFor(root Size) Size {
	const block, perBlock = 4096, 4096 / 32
	total := Size(1) // superblock
	for level := (root + block - 1) / block; level > 1; {
		level = (level + perBlock - 1) / perBlock
		total += level
	}
	return (total*block + MiB - 1) / MiB * MiB
}

func (r *Recipe) validatePackages(d *decoder) {
	var suites []string
	for _, s := range r.Base.Suites {
		suites = append(suites, s.Name)
	}
	for _, a := range r.Archives {
		if slices.Contains(suites, a.Name) {
			problem := fmt.Sprintf("archive %s has the same name as a suite in base", a.Name)
			d.reportAt(a.At, problem, "rename it, for example after the vendor")
		}
		suites = append(suites, a.Name)
	}
	excluded := map[string]Position{}
	for _, e := range r.Exclude {
		excluded[e.Name] = e.At
	}
	suite := func(at Position, name string) {
		if name != "" && !slices.Contains(suites, name) {
			d.reportAt(at, fmt.Sprintf("%q is not a suite or archive of this recipe", name), didYouMean(name, suites))
		}
	}
	for _, p := range r.Packages {
		suite(p.At, p.Suite)
		if at, ok := excluded[p.Name]; ok {
			d.reportAt(p.At, fmt.Sprintf("package %s is also excluded, at %s", p.Name, at), "delete one of the two")
		}
		if p.architecture != "" && r.Architecture != "" && p.architecture != r.Architecture {
			d.reportAt(p.At, fmt.Sprintf("package %s is requested for %s in a recipe for %s", p.Name, p.architecture,
				r.Architecture), "write "+p.Name)
		}
	}
	for _, p := range r.Pins {
		suite(p.At, p.Suite)
	}
}

func (r *Recipe) validateAccounts(d *decoder) {
	users := map[int]string{}
	groups := map[int]string{}
	for _, g := range r.Groups {
		if other := groups[g.GID]; other != "" {
			d.reportAt(g.At, fmt.Sprintf("groups %s and %s have the same gid %d", other, g.Name, g.GID),
				"give each its own gid")
		}
		groups[g.GID] = g.Name
	}
	for _, u := range r.Users {
		if other := users[u.UID]; other != "" && u.UID != 0 {
			d.reportAt(u.At, fmt.Sprintf("users %s and %s have the same uid %d", other, u.Name, u.UID),
				"give each its own uid")
		}
		users[u.UID] = u.Name
	}
}

// validatePaths checks that the paths of the recipe's files, units and programs do not conflict.
func (r *Recipe) validatePaths(d *decoder) {
	type claim struct {
		what string
		file bool // not a directory
		at   Position
	}
	claims := map[string]claim{}
	add := func(p string, c claim) {
		if other, ok := claims[p]; ok {
			d.reportAt(c.at, fmt.Sprintf("%s is written by %s and by %s at %s", p, c.what, other.what, other.at),
				"delete one of the two")
			return
		}
		claims[p] = c
	}
	for _, f := range r.Files {
		add(f.Path, claim{"a file", !f.Directory, f.At})
	}
	for _, u := range r.Units.Define {
		add("/usr/lib/systemd/system/"+u.Name, claim{"unit " + u.Name, true, u.At})
	}
	for _, p := range r.Programs {
		if p.Target != "" {
			add(p.Target, claim{"program " + p.Name, true, p.At})
		}
		for _, link := range p.Links() {
			add(link, claim{"a command of program " + p.Name, true, p.At})
		}
	}
	for _, c := range r.Containers {
		add(c.File(), claim{"image " + c.Name, true, c.At})
	}
	for _, p := range slices.Sorted(maps.Keys(claims)) {
		for dir := path.Dir(p); dir != "/"; dir = path.Dir(dir) {
			if c, ok := claims[dir]; ok && c.file {
				d.reportAt(claims[p].at, fmt.Sprintf("%s is under %s, which is %s", p, dir, c.what),
					"write another path")
			}
		}
	}
}
