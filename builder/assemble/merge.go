package assemble

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"roost/builder/deb"
	"roost/builder/tree"
)

// ownership records which package each file came from, with the paths that the package used.
type ownership struct {
	owner    map[string]owned           // owners by path in the tree, after following merged /usr
	lost     map[*layer]map[string]bool // files that another package replaced, by the package's own paths
	diverted map[string]diversion       // diversions by the original path in the tree
	// If lenient is set, the first of two packages with the same file keeps it; see [assembly.tryDiversions].
	lenient bool
}

// owned is a file as its package ships it. Later changes in the tree do not affect ownership, because they differ
// between layers that are recorded from the cache and layers that are merged.
type owned struct {
	by   *layer
	file tree.Entry // entry with its path in the tree
}

func newOwnership() *ownership {
	return &ownership{owner: map[string]owned{}, lost: map[*layer]map[string]bool{}}
}

// list returns dpkg's .list file for l: every path, with the root as "/.".
func (o *ownership) list(l *layer) string {
	var b strings.Builder
	for _, e := range l.files.Entries() {
		switch {
		case e.Path == "/":
			b.WriteString("/.\n")
		case !o.lost[l][e.Path]:
			b.WriteString(e.Path + "\n")
		}
	}
	return b.String()
}

// merge puts the files of layers on d. A path in two packages is an error unless one replaces the other (policy
// 7.6.1), or it is a directory in both or the same file in both.
func (o *ownership) merge(d *tree.Draft, layers []*layer) error {
	for _, l := range aliasesFirst(layers) {
		kept, moved, err := o.claim(d, l)
		if err != nil {
			return err
		}
		if _, err := d.Overlay(kept); err != nil {
			return fmt.Errorf("cannot unpack %s: %w", l.Name, err)
		}
		for _, e := range moved {
			if err := d.Put(e); err != nil {
				return fmt.Errorf("cannot unpack %s: %w", l.Name, err)
			}
		}
	}
	return nil
}

// aliasesFirst moves packages that ship a top-level symlink (base-files and its /bin, /lib …) before the others, so
// that a directory of that name never comes first.
func aliasesFirst(layers []*layer) []*layer {
	sorted := slices.Clone(layers)
	aliases := func(l *layer) int {
		for _, e := range l.files.Entries() {
			if e.Type == tree.Symlink && path.Dir(e.Path) == "/" {
				return 0
			}
		}
		return 1
	}
	slices.SortStableFunc(sorted, func(x, y *layer) int { return aliases(x) - aliases(y) })
	return sorted
}

// claim records l as the owner of its files. It returns the files to put on the tree, and those that another package
// diverts to a different path.
func (o *ownership) claim(d *tree.Draft, l *layer) (kept tree.Tree, moved []tree.Entry, failure error) {
	kept = l.files.Remove(func(p string) bool {
		e, _ := l.files.Lookup(p)
		if e.Type == tree.Directory || failure != nil {
			return false
		}
		dir, _, err := d.Resolve(path.Dir(p))
		if err != nil {
			failure = err
			return false
		}
		at := path.Join(dir, path.Base(p))
		away, diverted := o.diverted[at]
		diverted = diverted && away.by != l.Name
		if diverted {
			at = away.to
		}
		e.Path = at
		have, taken := o.owner[at]
		other := have.by
		switch {
		case !taken || have.file.Equal(e): // packages of one source for two architectures share files
		case replaces(l, other):
			o.lose(other, p, at)
		case replaces(other, l):
			o.lose(l, p, at)
			return true
		case o.lenient:
			return true
		default:
			failure = &sharedError{l.Name, other.Name, p}
			return false
		}
		o.owner[at] = owned{l, e}
		if diverted {
			moved = append(moved, e)
		}
		return diverted
	})
	return kept, moved, failure
}

// record records the ownership of layers that are already in the tree.
func (o *ownership) record(layers []*layer, d *tree.Draft) error {
	for _, l := range aliasesFirst(layers) {
		if _, _, err := o.claim(d, l); err != nil {
			return err
		}
	}
	return nil
}

// sharedError reports a file that is in two packages, neither of which replaces the other.
type sharedError struct{ pkg, other, path string }

func (e *sharedError) Error() string {
	return fmt.Sprintf(
		"cannot unpack %s: %s is also in %s, and neither package replaces or diverts it; exclude one of them",
		e.pkg,
		e.path,
		e.other,
	)
}

func (o *ownership) lose(l *layer, paths ...string) {
	if o.lost[l] == nil {
		o.lost[l] = map[string]bool{}
	}
	for _, p := range paths {
		o.lost[l][p] = true
	}
}

// replaces reports whether x's Replaces field matches y and its version. As in dpkg, virtual packages do not count.
func replaces(x, y *layer) bool {
	relations, err := deb.ParseList(x.control.Get("Replaces"))
	return err == nil && slices.ContainsFunc(relations, func(r deb.Relation) bool {
		return r.Name == y.Name && r.Matches(y.Version)
	})
}
