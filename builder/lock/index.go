package lock

import (
	"slices"
	"strings"
	"time"

	"roost/builder/deb"
	"roost/builder/recipe"
	"roost/images"
)

// Index is the state of the archives: their verified suites in the recipe's order, Debian's first.
type Index struct {
	Suites []IndexSuite
	// Standalone are the recipe's packages that are in no archive. Suite is empty, and Filename is a URL or a path
	// relative to the recipe.
	Standalone []deb.Package
	// Priorities has apt's priority for each suite. A missing suite gets the usual priority of Debian's suite of that
	// name.
	Priorities map[string]int
}

// priority returns the effective priority of a suite or archive of r.
func (x *Index) priority(r *recipe.Recipe, name string, stated int) int {
	const usual = 500
	if r.SetsPriority(name) || stated != usual {
		return stated
	}
	if n, ok := x.Priorities[name]; ok {
		return n
	}
	switch {
	case strings.Contains(name, "-backports"):
		return 100
	case name == "experimental", name == "rc-buggy":
		return 1
	}
	return usual
}

// IndexSuite is one suite of an index.
type IndexSuite struct {
	Name      string
	Date      time.Time     // date of the release file
	InRelease images.Digest // digest of the signed release file
	Packages  []deb.Package // packages in the archive's order
}

// universe is the index as one recipe sees it.
type universe struct {
	recipe     *recipe.Recipe
	keep       map[string]deb.Version // versions to prefer while they exist
	keepKernel string                 // kernel package to prefer while it exists
	rank       map[string]suiteRank   // ranks by suite or archive name
	vendors    map[string]recipe.Archive
	order      map[string]int // order of each name's first mention in the index
	versions   map[string][]*deb.Package
	providers  map[string][]provider
	candidates map[string]*deb.Package
	provided   map[string]recipe.Provision
	excluded   map[string]recipe.Position
	wanted     map[string]recipe.Package
}

type suiteRank struct{ priority, position int }

// provider is a package version with one entry of its Provides.
type provider struct {
	pkg      *deb.Package
	relation deb.Relation
}

func newUniverse(r *recipe.Recipe, index *Index, keep *Lock) (*universe, error) {
	count := 0
	for _, s := range index.Suites {
		count += len(s.Packages)
	}
	u := &universe{
		recipe: r, keep: map[string]deb.Version{}, rank: map[string]suiteRank{}, order: make(map[string]int, count*3/2),
		versions: make(map[string][]*deb.Package, count), providers: make(map[string][]provider, count/8),
		vendors:    map[string]recipe.Archive{},
		candidates: map[string]*deb.Package{}, provided: map[string]recipe.Provision{},
		excluded: map[string]recipe.Position{}, wanted: map[string]recipe.Package{},
	}
	for i, s := range r.Base.Suites {
		u.rank[s.Name] = suiteRank{index.priority(r, s.Name, s.Priority), i}
	}
	for i, a := range r.Archives {
		u.rank[a.Name] = suiteRank{index.priority(r, a.Name, a.Priority), len(r.Base.Suites) + i}
		u.vendors[a.Name] = a
	}
	for _, p := range r.Provided {
		u.provided[p.Name] = p
	}
	for _, e := range r.Exclude {
		u.excluded[e.Name] = e.At
	}
	for _, p := range r.Packages {
		u.wanted[p.Name] = p
	}
	if keep != nil {
		u.keepKernel = keep.Kernel
		for _, p := range keep.All() {
			u.keep[p.Name] = p.Version
		}
	}
	for i := range index.Suites {
		if _, ok := u.rank[index.Suites[i].Name]; !ok {
			continue // not in the recipe
		}
		if err := u.add(index.Suites[i].Packages); err != nil {
			return nil, err
		}
	}
	return u, u.add(index.Standalone)
}

func (u *universe) add(packages []deb.Package) error {
	for i := range packages {
		p := &packages[i]
		if p.Architecture != u.recipe.Architecture && p.Architecture != "all" {
			continue
		}
		u.mention(p)
		u.versions[p.Name] = append(u.versions[p.Name], p)
		if p.Provides == "" {
			continue
		}
		provides, err := deb.ParseList(p.Provides)
		if err != nil {
			return packageError(p, "Provides", err)
		}
		for _, relation := range provides {
			u.providers[relation.Name] = append(u.providers[relation.Name], provider{p, relation})
		}
	}
	return nil
}

// mention numbers p and all new names in its relations. apt numbers packages in this order while it reads an index,
// and uses the number as its final tiebreaker; so does this resolver.
func (u *universe) mention(p *deb.Package) {
	u.mentionName(p.Name)
	for _, field := range []string{p.PreDepends, p.Depends, p.Conflicts, p.Breaks, p.Recommends,
		p.Replaces, p.Provides} {
		for i := 0; i < len(field); i++ {
			if !isNameByte(field[i]) {
				continue
			}
			start := i
			for i < len(field) && isNameByte(field[i]) {
				i++
			}
			u.mentionName(field[start:i])
			for i < len(field) && field[i] != ',' && field[i] != '|' { // restrictions
				i++
			}
		}
	}
}

func isNameByte(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= '0' && c <= '9' || c == '-' || c == '.' || c == '+'
}

func (u *universe) mentionName(name string) {
	if _, ok := u.order[name]; !ok {
		u.order[name] = len(u.order)
	}
}

// candidate returns the version of a name that may be installed, or nil.
func (u *universe) candidate(name string) *deb.Package {
	best, known := u.candidates[name]
	if known {
		return best
	}
	for _, p := range u.versions[name] {
		if u.allowed(p) && (best == nil || u.better(p, best)) {
			best = p
		}
	}
	u.candidates[name] = best
	return best
}

// better reports whether a is preferred to b, which has the same name: by kept version, then suite priority, then
// version, then suite order.
func (u *universe) better(a, b *deb.Package) bool {
	if keep, ok := u.keep[a.Name]; ok && (a.Version == keep) != (b.Version == keep) {
		return a.Version == keep
	}
	ra := u.rank[a.Suite]
	rb := u.rank[b.Suite]
	if ra.priority != rb.priority {
		return ra.priority > rb.priority
	}
	if c := a.Version.Compare(b.Version); c != 0 {
		return c > 0
	}
	return ra.position < rb.position
}

// allowed reports whether the recipe admits this version of this package.
func (u *universe) allowed(p *deb.Package) bool {
	if _, ok := u.excluded[p.Name]; ok {
		return false
	}
	w, wanted := u.wanted[p.Name]
	if isStandalone(p) || wanted && w.Deb != "" {
		return isStandalone(p) && w.Deb == p.Filename
	}
	if a, ok := u.vendors[p.Suite]; ok && len(a.Packages) > 0 &&
		!slices.ContainsFunc(a.Packages, func(pattern string) bool { return recipe.Match(pattern, p.Name) }) {
		return false
	}
	if wanted && (w.Version != "" || w.Suite != "") {
		return (w.Version == "" || deb.Version(w.Version).Compare(p.Version) == 0) &&
			(w.Suite == "" || w.Suite == p.Suite)
	}
	for _, pin := range u.recipe.Pins {
		if recipe.Match(pin.Package, p.Name) && !pinHolds(pin, p) {
			return false
		}
	}
	return true
}

// isStandalone reports whether a package is in no archive.
func isStandalone(p *deb.Package) bool { return p.Suite == "" }

func pinHolds(pin recipe.Pin, p *deb.Package) bool {
	return (pin.Suite == "" || pin.Suite == p.Suite) &&
		(pin.Version == "" || recipe.Match(pin.Version, string(p.Version)))
}
